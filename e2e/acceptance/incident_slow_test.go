//go:build acceptance

package acceptance

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/internal/logged"
)

// keepCalling makes reads and writes that have time for a slow cluster, and expects all of them to succeed.
func (a *incidentApp) keepCalling(length time.Duration) {
	ctx, cancel := context.WithTimeout(a.t.Context(), length+15*time.Second)
	defer cancel()
	var callers sync.WaitGroup
	for _, op := range []clientv3.Op{clientv3.OpGet(secretKey), clientv3.OpPut(secretKey, secretValue)} {
		callers.Go(func() {
			for began := time.Now(); time.Since(began) < length; time.Sleep(200 * time.Millisecond) {
				if _, err := a.cli.Do(ctx, op); err != nil {
					a.t.Errorf("a call has failed: %v", err)
				}
			}
		})
	}
	callers.Wait()
}

func (a *incidentApp) callWithSlowDisks(latency, length time.Duration, members ...*cluster.Member) {
	for _, m := range members {
		must(a.t, m.SlowDisk(latency))
	}
	a.keepCalling(length)
	for _, m := range members {
		must(a.t, m.SlowDisk(0))
	}
}

func (a *incidentApp) expectNoOutage() {
	a.t.Helper()
	for _, wrong := range []string{"outage", "no_quorum_for", "TLS", "checks_fail"} {
		if strings.Contains(a.output(), wrong) {
			a.t.Errorf("the log has %q", wrong)
		}
	}
	a.expectMetric("quorumwise_client_no_quorum_seconds_total 0")
}

// The election timeout keeps the slow leader in office.
var withSlowDisks = cluster.Config{SlowDisks: true, ElectionTimeout: 5 * time.Second}

func TestLogTellsSlowDisksFromAnOutage(t *testing.T) {
	simulateEachLog(t, withSlowDisks, func(t *testing.T, a *incidentApp) {
		const length = 40 * time.Second
		a.callWithSlowDisks(700*time.Millisecond, length, a.cluster.Members()...)
		expectAbout(t, a.lastSummary(), "slow_for", length*3/4, length*5/4)
		expectAttr(t, onlyLine(t, a.log(), logged.Slowness), "remedy", "the leader", "disks of the followers", "CPU limit")
		a.expectNoOutage()
	})
}

func TestLogTellsAJumpOfTheRTTFromAnOutage(t *testing.T) {
	simulateEachLog(t, cluster.Config{}, func(t *testing.T, a *incidentApp) {
		setClientFaults(t, a.cluster, a.cluster.Members(), cluster.Fault{Delay: 400 * time.Millisecond})
		a.keepCalling(20 * time.Second)
		setClientFaults(t, a.cluster, a.cluster.Members(), cluster.Fault{})
		a.lastSummary()
		onlyLine(t, a.log(), logged.Slowness)
		a.expectNoOutage()
	})
}

func TestLogsNameALeaderWithASlowDisk(t *testing.T) {
	simulateEachLog(t, cluster.Config{SlowDisks: true, Shims: 3}, func(t *testing.T, a *incidentApp) {
		leader := leaderOf(t, a.cluster)
		a.callWithSlowDisks(400*time.Millisecond, 40*time.Second, leader)
		a.lastSummary()
		expectAttr(t, onlyLine(t, a.log(), logged.Slowness), "leader", addressOf(leader))
		for _, m := range a.cluster.Members() {
			log := logged.Parse(m.Shim().Output())
			states := log.With("state of the member")
			t.Logf("the shim of %s has logged %d states", m.Name, len(states))
			if len(states) > maxLinesPerIncident+2 { // Two are from its start.
				t.Errorf("the shim of %s logs too much:\n%s", m.Name, m.Shim().Output())
			}
			if blamesDisk := len(log.With("the member leads, and its disk is so slow")) == 1; blamesDisk != (m == leader) {
				t.Errorf("only the leader's shim is to blame its disk, but that of %s has:\n%s", m.Name, m.Shim().Output())
			}
		}
	})
}

func TestLogHasTheWholeWaitForAQuorum(t *testing.T) {
	simulateEachLog(t, cluster.Config{}, func(t *testing.T, a *incidentApp) {
		const reads = 10
		heal, err := fault.CutAll(a.cluster)
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		var readers sync.WaitGroup
		for range reads {
			readers.Go(func() {
				if _, err := a.cli.Get(ctx, secretKey); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(21 * time.Second)
		must(t, heal())
		readers.Wait()
		waited := time.Since(began)
		summary := a.lastSummary()
		expectAbout(t, summary, "longest_wait", waited, waited)
		expectAbout(t, summary, "no_quorum_for", 21*time.Second, waited)
		expectCount(t, "calls that waited", a.log().Total("calls_waited"), reads)
		expectCount(t, "failed calls", a.log().Total("calls_failed"), 0)
	})
}
