//go:build acceptance

package acceptance

import (
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

func TestWritersShareALoginAtARestartedLeader(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{Auth: true})
		cli := via.clientWithPassword(t, c)
		must(t, putWithTimeout(t, cli, setupTimeout))
		time.Sleep(2 * time.Second) // The members commit the login to their disks, so that a restart does not replay it.
		restarted := restartAFollower(t, c)
		time.Sleep(3 * time.Second) // The official client takes that long to reconnect.
		expectFewLoginsAtNewLeader(t, c, cli, restarted)
	})
}

// Only the leader has seen the token for over 5 minutes, so it has expired at the followers.
func TestWritersShareALoginWhenTheirTokenHasExpiredAtTheNewLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Auth: true})
		cli := viaLibrary.clientWithPassword(t, c)
		must(t, errorOf(cli.KeepAliveOnce(t.Context(), clientv3.LeaseID(grantLease(t, cli.ActiveConnection()))))) // The checks keep only the first token alive.
		for range 33 {
			must(t, putWithTimeout(t, cli, setupTimeout))
			time.Sleep(10 * time.Second)
		}
		expectFewLoginsAtNewLeader(t, c, cli, followersOf(t, c)[0])
	})
}

// expectFewLoginsAtNewLeader counts all logins at the members, which include those for our own checks.
func expectFewLoginsAtNewLeader(t *testing.T, c *cluster.Cluster, cli *clientv3.Client, next *cluster.Member) {
	must(t, c.Transfer(harnessContext(t, setupTimeout), next))
	time.Sleep(50 * time.Millisecond)
	logins := func() (sum float64) {
		for _, m := range c.Members() {
			count, _ := m.Metric(t.Context(), "grpc_server_started_total", `grpc_method="Authenticate"`) // It is missing before the first.
			sum += count
		}
		return sum
	}
	before := logins()
	var writers sync.WaitGroup
	for range 60 {
		writers.Go(func() {
			for range 10 {
				if err := putWithTimeout(t, cli, 5*time.Second); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	count := logins() - before
	if t.Logf("%v logins", count); count < 1 || count > 3 {
		t.Error("want 1 to 3 logins")
	}
}

// clientv3 logs in for each stream. The login for the watch has no deadline, so etcd times it out.
func TestCallsOutlastAnOutageInWhichAnotherLoginTimesOut(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
		cli := via.clientWithPassword(t, c)
		lease := clientv3.LeaseID(grantLease(t, cli.ActiveConnection()))
		var repairs []func()
		for _, m := range followersOf(t, c) {
			repairs = append(repairs, injectFault(t, fault.Cut, c, m))
		}
		go cli.Watch(t.Context(), "key")
		renewals := make(failures, 48)
		var calls sync.WaitGroup
		for i := range renewals {
			time.Sleep(500 * time.Millisecond)
			calls.Go(func() { _, renewals[i] = cli.KeepAliveOnce(harnessContext(t, time.Minute), lease) })
		}
		for _, repair := range repairs {
			repair()
		}
		calls.Wait()
		renewals.expectNone(t, "renewals")
	})
}
