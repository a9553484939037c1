//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// A follower forwards renewals over HTTP, apart from raft, so it passes its checks while they are lost.
func TestLeasesSurviveAFollowerThatCannotForwardRenewals(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const ttl = 5
		c := start(t, cluster.Config{})
		ctx, cli := harnessContext(t, setupTimeout), newComparedClient(t, c.ClientConfig())
		var sessions []*concurrency.Session
		for range 10 {
			session, err := concurrency.NewSession(cli, concurrency.WithTTL(ttl), concurrency.WithContext(ctx))
			must(t, err)
			sessions = append(sessions, session)
		}
		// All leases of a client share one stream, so any renewal shows its member.
		renewals, err := cli.KeepAlive(ctx, sessions[0].Lease())
		must(t, err)
		first := <-renewals
		if first == nil {
			t.Fatal("the lease was lost before the fault")
		}
		follower := discoveryMember(c.Members(), first.MemberId)
		if follower == leaderOf(t, c) {
			must(t, c.Transfer(ctx, followersOf(t, c)[0]))
		}
		leader := leaderOf(t, c)

		must(t, c.Network().Set(follower.Name, leader.Name, cluster.Fault{DropRequests: true}))
		expiry := time.After((ttl + 2) * time.Second) // An election extends leases by a second.
		_, err = follower.Client().KeepAliveOnce(harnessContext(t, time.Second), sessions[0].Lease())
		// clientv3 leaves gRPC's status as it is if the member sees the deadline before the context does.
		if !errors.Is(err, context.DeadlineExceeded) && status.Code(err) != codes.DeadlineExceeded {
			t.Fatalf("a renewal through the follower returned %v, want no answer", err)
		}
		<-expiry
		if _, err := follower.Client().Put(ctx, "key", ""); err != nil {
			t.Fatalf("the fault has also stopped raft: %v", err)
		}

		lost := 0
		for _, session := range sessions {
			r, err := leader.Client().TimeToLive(ctx, session.Lease())
			must(t, err)
			if r.TTL < 0 || session.Ctx().Err() != nil {
				lost++
			}
		}
		if lost > 0 {
			t.Errorf("%d of %d sessions were lost", lost, len(sessions))
		}
	})
}
