//go:build acceptance

package acceptance

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// A clientv3 with a fixed token cannot log in, so the gateway still has to find a member that knows it.
func TestClientv3LogsInWhenTheLeaderHasForgottenItsToken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const puts = 300
		c := startWithTokens(t, simpleTokens)
		cfg := gatewayClientConfig(t, c)
		withPassword := newOfficialClient(t, cfg)
		_, cfg.Token = logIn(t, rawDial(t, cfg.Endpoints[0], nil), cfg.Username, cfg.Password)
		cfg.Username, cfg.Password = "", ""
		withToken := newOfficialClient(t, cfg)
		_, err := withPassword.Put(t.Context(), "key", "")
		must(t, err)
		time.Sleep(time.Second) // A member repeats the logins that it had not yet written to its database.
		leader := restartAFollower(t, c)
		must(t, c.Transfer(t.Context(), leader))
		time.Sleep(5 * time.Second)

		elsewhere := 0
		for range puts {
			r, err := withPassword.Put(t.Context(), "key", "")
			if must(t, err); r.Header.MemberId != leader.ID() {
				elsewhere++
			}
		}
		if elsewhere > 0 {
			t.Errorf("the leader has refused %d of %d Puts, which then went to a follower", elsewhere, puts)
		}
		r, err := withToken.Put(t.Context(), "key", "")
		if must(t, err); r.Header.MemberId == leader.ID() {
			t.Error("the restarted leader still knows the tokens, so the test shows nothing")
		}
	})
}

// clientv3 up to 3.5.7 resumes at the revision of a progress notification, and not after it.
func TestHandOverNamesNoRevisionThatWouldRepeatAnEvent(t *testing.T) {
	t.Parallel()
	for name, startAfterNow := range map[string]int64{"after an event": 0, "from the next revision": 1, "from a future revision": 1000} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startWithTokens(t, simpleTokens)
				w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
				client := logInAtEach(t, headerToken, []string{grpcGatewayStart(t, c).address})[0]
				create := &pb.WatchCreateRequest{Key: []byte("key")}
				if startAfterNow > 0 {
					create.StartRevision = w.put("key", "") + startAfterNow
				}
				watch := openRawWatchWith(client.ctx, t, client.conn, create)
				member := watch.expectCreated(0)
				if time.Sleep(pastTokenLifetime); startAfterNow == 0 {
					w.put("key", "")
					must(t, watch.awaitEvent())
				}

				breakStreamsAt(t, c, member)
				if r, err := watch.Recv(); err == nil {
					t.Errorf("got %v, want only the end of the stream", r)
				}
			})
		})
	}
}

// On a connection of its own, etcd refuses new watches on an aged stream, and a crash makes clientv3 open a new one.
func TestAgedStreamOfClientv3TakesNewWatchesOnlyAfterACrash(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		w := watchOnFollower(t, c, newOfficialClient(t, gatewayClientConfig(t, c)))
		w.mustDeliver(w.events, "quiet")
		time.Sleep(2 * pastTokenLifetime)
		_, err := w.app.Put(t.Context(), "key", "") // clientv3 logs in again.
		must(t, err)
		create := func() error { return new(w.next(w.app.Watch(t.Context(), "new", clientv3.WithCreatedNotify()))).Err() }
		if err := create(); !isAuthRefusal(fmt.Sprint(err)) {
			t.Errorf("before the crash, a new watch got %v, want etcd's refusal", err)
		}
		time.Sleep(10 * time.Second)

		breakStreamsAt(t, c, w.follower.ID())
		must(t, create())
		w.expectEvent(w.events, w.put("quiet", "new"))
	})
}

// On a connection of its own, the broken stream would make clientv3 log in before it creates the second watch.
func TestClientv3AddsAWatchWhileAllMembersRestart(t *testing.T) {
	t.Parallel()
	for _, outage := range []time.Duration{2 * time.Second, 10 * time.Second} {
		t.Run(outage.String(), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startWithTokens(t, simpleTokens)
				w := watchOnFollower(t, c, newOfficialClient(t, gatewayClientConfig(t, c)))
				w.mustDeliver(w.events, "quiet")
				time.Sleep(time.Second) // A member repeats the logins that it had not yet written to its database.

				fault.KillAll(c)
				added := make(chan clientv3.WatchChan, 1)
				time.AfterFunc(outage/2, func() { added <- w.app.Watch(t.Context(), "new", clientv3.WithCreatedNotify()) })
				time.Sleep(outage)
				must(t, fault.StartAll(harnessContext(t, setupTimeout), c))

				second := <-added
				must(t, new(w.next(second)).Err())
				w.expectEvent(second, w.put("new", ""))
				w.expectEvent(w.events, w.put("quiet", "new"))
			})
		})
	}
}

// Members have accepted the stream's token since it moved, so a direct client would not try its old password either.
func TestRefusedWatchEndsNoOtherAfterAnEarlierMove(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]func(*watchTest){
		"crash": func(w *watchTest) { breakStreamsAt(w.T, w.cluster, w.follower.ID()) },
		"stall": func(w *watchTest) {
			must(w.T, w.cluster.SetClientFault(w.follower, cluster.Fault{Drop: true}))
			time.Sleep(700 * time.Millisecond)
			must(w.T, w.cluster.SetClientFault(w.follower, cluster.Fault{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Auth: true})
				w := watchOnFollower(t, c, newOfficialClient(t, gatewayClientConfig(t, c)))
				w.mustDeliver(w.events, "quiet")
				move(w)
				time.Sleep(time.Minute)
				must(t, errorOf(w.admin.UserChangePassword(t.Context(), cluster.AppUser, "another")))
				time.Sleep(time.Second)

				refused := w.next(w.app.Watch(t.Context(), "new", clientv3.WithCreatedNotify()))
				if !isAuthRefusal(fmt.Sprint(refused.Err())) {
					t.Errorf("the new watch got %v, want etcd's refusal", refused.Err())
				}
				w.expectEvent(w.events, w.put("quiet", "new"))
			})
		})
	}
}
