//go:build acceptance

package acceptance

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// These tests hold what docs/gateway.md and docs/calls.md say about a gateway that stops or crashes.

func TestGatewayCrashCostsALockOnlyIfItOutlastsTheLease(t *testing.T) {
	const ttl = 10 * time.Second
	for name, tt := range map[string]struct {
		outage   time.Duration
		isIntact bool
	}{
		"short outage": {2 * time.Second, true},
		"long outage":  {2 * ttl, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				g := grpcGatewayStart(t, c)
				app := newOfficialClient(t, g.plainConfig())
				session, err := concurrency.NewSession(app, concurrency.WithTTL(int(ttl.Seconds())))
				must(t, err)
				_, err = lockCall.call(harnessContext(t, setupTimeout), app.ActiveConnection(), lockName, int64(session.Lease()))
				must(t, err)

				g.Kill()
				time.Sleep(tt.outage)
				grpcGatewayStart(t, c)
				time.Sleep(2 * ttl)

				isHeld, isAlive := countKeys(t, leaderOf(t, c).Client(), lockName) == 1, session.Ctx().Err() == nil
				if isHeld != tt.isIntact || isAlive != tt.isIntact {
					t.Errorf("the lock is held: %t, and its session lives: %t; want %t for both", isHeld, isAlive, tt.isIntact)
				}
			})
		})
	}
}

func TestGatewayCrashFailsWaitingLocksAndLeavesTheirKeys(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		w := queueWaitingCalls(t.Context(), t, c, rawDial(t, g.address, nil))
		queued := countKeys(t, w.admin, lockName)
		g.Kill()
		for range cap(w.outcomes) {
			if err := <-w.outcomes; status.Code(err) != codes.Unavailable {
				t.Errorf("a call has ended with %v, want Unavailable", err)
			}
		}
		time.Sleep(time.Second)
		if left := countKeys(t, w.admin, lockName); left != queued {
			t.Errorf("%d keys are left, want all %d", left, queued)
		}
	})
}

func TestGatewayCrashFailsWritesButHidesNoEvent(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		w := watchOnFollower(t, c, newOfficialClient(t, g.plainConfig()), clientv3.WithPrefix())
		expectEvent := func(revision int64) {
			t.Helper()
			if r := w.next(w.events); len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
				t.Fatalf("got the events %v and the error %v, want the event of revision %d", r.Events, r.Err(), revision)
			}
		}
		expectEvent(w.put("quiet", "before the crash"))

		g.Kill()
		if _, err := w.app.Put(harnessContext(t, time.Second), "other", "value"); !client.OutcomeUnknown(err) {
			t.Errorf("a write has returned %v, want an unknown outcome", err)
		}
		missed := w.put("quiet", "during the outage")
		grpcGatewayStart(t, c)
		expectEvent(missed)
	})
}
