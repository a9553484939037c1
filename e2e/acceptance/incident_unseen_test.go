//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// In these incidents calls fail although the quorum checks pass.

// writeInVain makes a Put every 5 s, which is longer than an incident takes to settle. Reads and deletions go on, and a
// full database allows both. It returns the failed calls, and how many of them the application has to treat as unknown.
func (a *incidentApp) writeInVain(length time.Duration) (failed, unknown int) {
	get := clientv3.OpGet(secretKey)
	for _, call := range callAtRate(a.cli, 1, length, clientv3.OpPut(secretKey, secretValue), get, clientv3.OpDelete("other"), get, get).failed() {
		failed++
		if client.OutcomeUnknown(call.err) {
			unknown++
		}
	}
	return failed, unknown
}

func (a *incidentApp) expectRefusals(reason, message string, failed, unknown int) {
	t := a.t
	if strings.Contains(a.output(), "status=over") {
		t.Error("the incident is said to be over before a write has succeeded")
	}
	must(t, errorOf(a.cli.Put(t.Context(), secretKey, secretValue)))
	expectAttr(t, a.lastSummary(), "lost", fmt.Sprintf("%d write (%s)", failed, reason))
	expectCount(t, "failed calls", a.log().Total("calls_failed"), failed)
	expectCount(t, "unknown outcomes", a.log().Total("writes_unknown"), unknown)
	a.expectMetric(fmt.Sprintf(`quorumwise_client_failed_total{kind="write",reason=%q} %d`, reason, failed))
	warnings := a.log().With(message)
	if len(warnings) == 0 {
		t.Fatalf("the log lacks %q", message)
	}
	expectAttr(t, warnings[0], "level", "WARN")
	expectAttr(t, warnings[0], "remedy", "alarm disarm")
}

func TestLogExplainsAFullDatabase(t *testing.T) {
	simulateEachLog(t, cluster.Config{EtcdFlags: []string{"--quota-backend-bytes=1000000"}}, func(t *testing.T, a *incidentApp) {
		a.expectMetric(`quorumwise_client_failed_total{kind="write",reason="no_space"} 0`) // The alert needs an increase.
		admin := leaderOf(t, a.cluster).Client()
		if _, err := admin.Do(t.Context(), putOfSize("filler", 1_000_000)); !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Fatalf("a write beyond the quota has returned %v", err)
		}
		failed, unknown := a.writeInVain(time.Minute)
		must(t, client.Ready(t.Context(), a.cli))
		if a.gateway != nil {
			a.gateway.awaitHealthy()
		}
		must(t, errorOf(admin.AlarmDisarm(t.Context(), &clientv3.AlarmMember{})))
		a.expectRefusals("no_space", "etcd refuses writes, because its database is full", failed, unknown)
	})
}

func TestLogCountsTheWritesThatACorruptAlarmRefuses(t *testing.T) {
	simulateEachLog(t, cluster.Config{}, func(t *testing.T, a *incidentApp) {
		disarm, err := fault.RaiseAlarm(t.Context(), followersOf(t, a.cluster)[0], pb.AlarmType_CORRUPT)
		must(t, err)
		time.Sleep(8 * time.Second) // The exclusion alone must bring no all-clear either.
		failed, unknown := a.writeInVain(time.Minute)
		must(t, disarm())
		a.expectRefusals("corrupt", "etcd refuses writes, because a member has a CORRUPT alarm", failed, unknown)
	})
}

func TestLogCountsTheTimeoutsOnOneConnection(t *testing.T) {
	simulateEachLog(t, cluster.Config{}, func(t *testing.T, a *incidentApp) {
		leader := leaderOf(t, a.cluster)
		loseLargePacketsOfLeader(t, a.cluster)
		failed := 0
		for range 60 {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			if _, err := a.cli.Do(ctx, putOfSize(secretKey, stallingSize)); err != nil {
				failed++
			}
			<-ctx.Done()
			cancel()
		}
		must(t, a.cluster.SetClientFault(leader, cluster.Fault{}))
		expectAttr(t, a.lastSummary(), "calls_failed_at", fmt.Sprint(failed, " at ", addressOf(leader)))
		expectCount(t, "failed calls", a.log().Total("calls_failed"), failed)
		if strings.Contains(a.output(), "idle") {
			t.Error("the log blames idle connections")
		}
	})
}

func TestCallersOwnDoingIsNoIncident(t *testing.T) {
	simulateEachLog(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}}, func(t *testing.T, a *incidentApp) {
		ctx := t.Context()
		for _, refusal := range []error{
			errorOf(a.cli.UserList(ctx)),
			errorOf(a.cli.Get(ctx, secretKey, clientv3.WithRev(1<<40))),
			errorOf(a.cli.Put(ctx, secretKey, secretValue, clientv3.WithLease(1))),
			errorOf(a.cli.KeepAliveOnce(ctx, 1)),
		} {
			if refusal == nil {
				t.Error("etcd has accepted a wrong request")
			}
		}
		closed, orphaned, revoked := a.newSession(), a.newSession(), a.newSession()
		must(t, concurrency.NewMutex(closed, "lock").Lock(ctx))
		impatient, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if concurrency.NewMutex(orphaned, "lock").Lock(impatient) == nil {
			t.Error("the lock is held twice")
		}
		must(t, closed.Close())
		orphaned.Orphan()
		must(t, errorOf(a.cli.Revoke(ctx, revoked.Lease())))
		time.Sleep(3 * sessionTTL)
		expectCount(t, "lines", len(a.log()), 0)
	})
}
