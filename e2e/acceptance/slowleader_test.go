//go:build acceptance

package acceptance

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/healthsvc"
)

const (
	slowLeaderHealthyDisk = 5 * time.Millisecond
	slowLeaderSlowDisk    = 200 * time.Millisecond
	slowLeaderTarget      = 15 * time.Second // from the fault to recovery
)

// slowLeaderRun is a cluster with --move-slow-leader and a client that writes sequentially.
type slowLeaderRun struct {
	*cluster.Cluster
	t      *testing.T
	leader *cluster.Member // at the start

	mu        sync.Mutex
	latencies []time.Duration
	failures  []error
}

func slowLeaderStart(t *testing.T, cfg cluster.Config) *slowLeaderRun {
	cfg.SlowDisks, cfg.ShimFlags = true, append(cfg.ShimFlags, "--move-slow-leader")
	r := &slowLeaderRun{Cluster: start(t, cfg), t: t}
	r.leader = leaderOf(t, r.Cluster)
	r.setDisks(slowLeaderHealthyDisk, r.Members()...)
	cli := newClient(t, r.ClientConfig())
	var writer sync.WaitGroup
	writer.Go(func() {
		for clock.Sleep(t.Context(), 10*time.Millisecond) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			began := time.Now()
			_, err := cli.Put(ctx, "key", "value")
			cancel()
			r.record(time.Since(began), err)
		}
	})
	t.Cleanup(func() {
		writer.Wait()
		if t.Failed() && r.leader.HasShim {
			t.Log(r.leader.Shim().Output())
		}
	})
	eventually(t, setupTimeout, "the client writes", func() bool { return r.putLatency() < time.Second })
	return r
}

func (r *slowLeaderRun) record(latency time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latencies = append(r.latencies, latency)
	if err != nil {
		r.failures = append(r.failures, err)
	}
}

// putLatency is the 75th percentile of the latest 40 Puts, so one slow member in three shows in it.
// It is an hour until there are that many.
func (r *slowLeaderRun) putLatency() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.latencies) < 40 {
		return time.Hour
	}
	return slices.Sorted(slices.Values(r.latencies[len(r.latencies)-40:]))[30]
}

// setDisks changes the members' disks, and forgets the latencies measured so far.
func (r *slowLeaderRun) setDisks(latency time.Duration, members ...*cluster.Member) {
	for _, m := range members {
		must(r.t, m.SlowDisk(latency))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latencies = nil
}

func (r *slowLeaderRun) expectRecovery(slowDisk time.Duration) {
	healthy, began := r.putLatency(), time.Now()
	r.setDisks(slowDisk, r.leader)
	eventually(r.t, slowLeaderTarget, "another member leads, and Puts take at most twice "+healthy.String(), func() bool {
		return r.putLatency() <= 2*healthy && leaderOf(r.t, r.Cluster) != r.leader
	})
	r.t.Logf("Put latency: %v before, %v after %v", healthy, r.putLatency(), time.Since(began))
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.failures) > 0 {
		r.t.Errorf("Puts failed: %v", r.failures)
	}
}

// expectNoTransfer waits for as long as a transfer may take. The leader's shim must log the reason.
func (r *slowLeaderRun) expectNoTransfer(leader *cluster.Member, reason string) {
	time.Sleep(slowLeaderTarget)
	log := leader.Shim().Output()
	if strings.Contains(log, "the leadership away") || !strings.Contains(log, reason) {
		r.t.Errorf("want no transfer and the reason %q:\n%s", reason, log)
	}
	if now := leaderOf(r.t, r.Cluster); now != leader {
		r.t.Errorf("%s leads instead of %s", now.Name, leader.Name)
	}
}

func TestSlowLeaderIsReplaced(t *testing.T) {
	root := "--user=" + cluster.RootUser + ":" + cluster.RootPassword
	r := slowLeaderStart(t, cluster.Config{Shims: 3, TLS: true, Auth: true, ShimFlags: []string{root}})
	r.expectRecovery(slowLeaderSlowDisk)
	shimAwait(t, r.Cluster, r.leader, "it reports its disk", func(s healthsvc.State) bool { return s.DiskLatency >= slowLeaderSlowDisk })
	eventually(t, shimTimeout, "the figures are logged", func() bool { return strings.Contains(r.leader.Shim().Output(), "target_disk_latency=") })
}

func TestSlowLeaderIsReplacedAtOtherLatencies(t *testing.T) {
	t.Parallel()
	for _, disk := range []time.Duration{50 * time.Millisecond, 500 * time.Millisecond} {
		t.Run(disk.String(), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				slowLeaderStart(t, cluster.Config{Shims: 3}).expectRecovery(disk)
			})
		})
	}
}

func TestSlowLeaderCoolDownOutlivesTheShimThatMoved(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := slowLeaderStart(t, cluster.Config{Shims: 3})
		r.expectRecovery(slowLeaderSlowDisk)
		second := leaderOf(t, r.Cluster)
		shimAwait(t, r.Cluster, second, "it knows of the transfer", func(s healthsvc.State) bool { return !s.LeaderMoved.IsZero() })
		r.setDisks(slowLeaderHealthyDisk, r.leader)
		for _, m := range []*cluster.Member{r.leader, second} {
			m.Shim().Kill()
			must(t, m.StartShim())
			shimAwait(t, r.Cluster, m, "it learns of the transfer again", func(s healthsvc.State) bool { return !s.LeaderMoved.IsZero() })
		}
		r.setDisks(slowLeaderSlowDisk, second)
		r.expectNoTransfer(second, "in the last 5 minutes")
	})
}
