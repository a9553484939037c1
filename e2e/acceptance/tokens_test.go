//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// startWithTokenTTL starts members whose tokens expire after that many seconds without use.
func startWithTokenTTL(t *testing.T, members, seconds int) *cluster.Cluster {
	return start(t, cluster.Config{Members: members, Auth: true, EtcdFlags: []string{"--bcrypt-cost=4", fmt.Sprint("--auth-token-ttl=", seconds)}})
}

// The stall starts a replacement of the stream, which has no member to go to.
func TestWatchWithAnExpiredTokenReturnsAfterAStallOfTheOnlyMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithTokenTTL(t, 1, 3)
		cli := newClient(t, c.ClientConfig())
		<-cli.Watch(t.Context(), "first", clientv3.WithCreatedNotify())
		time.Sleep(7 * time.Second)
		m := c.Members()[0]
		must(t, m.Etcd().Freeze())
		time.AfterFunc(6500*time.Millisecond, func() { m.Etcd().Thaw() })
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		<-cli.Watch(ctx, "during the stall", clientv3.WithCreatedNotify()) // The official client reports the token here.
		if r := <-cli.Watch(ctx, "later", clientv3.WithCreatedNotify()); !r.Created || r.Err() != nil {
			t.Errorf("got %+v, and the context says %v", r, ctx.Err())
		}
	})
}

// Some clients log in once, and keep their token alive by using it.
func TestTokenInUseBehindTheGatewayOutlivesALeaderChange(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const ttl = 25
		c := startWithTokenTTL(t, 3, ttl)
		client := logInOnce(t, rawDial(t, grpcGatewayStart(t, c).address, nil), headerToken, cluster.AppUser, cluster.AppPassword)
		writeFor := func(seconds int) {
			for range seconds {
				must(t, client.put("k"))
				time.Sleep(time.Second)
			}
		}
		writeFor(ttl + 3)
		must(t, c.Transfer(t.Context(), followersOf(t, c)[0]))
		writeFor(3)
	})
}

// The gateway cannot log in, so it must not keep clientv3 from doing that.
func TestWatchWithAnExpiredTokenBehindTheGatewayLeavesACrashedMemberAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithTokenTTL(t, 3, 3)
		events := newOfficialClient(t, gatewayClientConfig(t, c)).Watch(t.Context(), "quiet", clientv3.WithCreatedNotify())
		serving := (<-events).Header.GetMemberId()
		members := c.Members()
		i := slices.IndexFunc(members, func(m *cluster.Member) bool { return m.ID() == serving })
		leader := members[(i+1)%len(members)]
		must(t, c.Transfer(t.Context(), leader))
		time.Sleep(6 * time.Second)
		members[i].Etcd().Kill()
		_, err := leader.Client().Put(t.Context(), "quiet", "")
		must(t, err)
		late := time.After(1500 * time.Millisecond)
		for delivered := false; !delivered; {
			select {
			case r := <-events:
				if delivered = len(r.Events) == 1; !delivered && !r.IsProgressNotify() {
					t.Fatalf("got %+v", r)
				}
			case <-late:
				t.Fatal("no event has come")
			}
		}
	})
}

// clientv3 logs in for each stream, and repeats no KeepAliveOnce whose token is rejected.
func TestSingleRenewalDoesNotFailAtAMemberThatLagsBehindTheLogin(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWithLaggingFollower(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
		cli := via.clientWithPassword(t, c)
		lease, err := cli.Grant(t.Context(), 60)
		must(t, err)
		var renewals failures
		for range 60 {
			time.Sleep(200 * time.Millisecond)
			renewals = append(renewals, errorOf(cli.KeepAliveOnce(t.Context(), lease.ID)))
		}
		renewals.expectNone(t, "renewals")
	})
}
