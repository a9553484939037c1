//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// lostAndSurvivor returns the member with the role, and a follower that survives its loss.
func lostAndSurvivor(t *testing.T, c *cluster.Cluster, role fault.Role) (lost, survivor *cluster.Member) {
	followers := followersOf(t, c)
	if role == fault.Leader {
		return leaderOf(t, c), followers[1]
	}
	return followers[0], followers[1]
}

func eachLockFault() (all []fault.Fault) {
	for _, kind := range memberLosses {
		all = append(all, kind.At(fault.Follower), kind.At(fault.Leader))
	}
	return all
}

func simulateEachFault(t *testing.T, faults []fault.Fault, test func(*testing.T, *cluster.Cluster, *grpc.ClientConn, fault.Fault)) {
	t.Parallel()
	for _, f := range faults {
		t.Run(f.String(), func(t *testing.T) {
			simulateWithEachEntry(t, func(t *testing.T, via entry) {
				c := start(t, cluster.Config{})
				conn, _ := via.connect(t, c)
				test(t, c, conn, f)
			})
		})
	}
}

// standbyLocks is enough for each member to get two of the waiting calls.
const standbyLocks = 6

// queueStandbys gives each lock a holder, and a standby behind it that is like the given one.
func queueStandbys(t *testing.T, c *cluster.Cluster, survivor *cluster.Member, like contender) (holders, standbys []*contender) {
	for i := range standbyLocks {
		like.rpc, like.lock = rpcOf(i), fmt.Sprint(lockName, i)
		holders, standbys = append(holders, atMember(survivor, like.lock).queue(t, c)), append(standbys, like.queue(t, c))
	}
	return holders, standbys
}

// freeLocks deletes the keys of the holders as soon as the cluster has a leader, and returns when that was.
func freeLocks(t *testing.T, survivor *cluster.Member, holders []*contender) time.Time {
	var deletions []clientv3.Op
	for _, holder := range holders {
		deletions = append(deletions, clientv3.OpDelete(holder.key()))
	}
	eventually(t, setupTimeout, "the holders unlock", func() bool {
		_, err := survivor.Client().Txn(harnessContext(t, 100*time.Millisecond)).Then(deletions...).Commit()
		return err == nil
	})
	return time.Now()
}

// The application is otherwise idle, and the holders unlock elsewhere. So only the waiting calls can notice the fault.
func TestStandbysTakeTheirLocksWithinASecond(t *testing.T) {
	t.Parallel()
	const outage = 20 * time.Second
	faults := []fault.Fault{fault.Cut.At(fault.Follower), fault.HostUnreachable.At(fault.Follower), fault.Cut.At(fault.Leader)}
	for name, deadline := range map[string]time.Duration{"deadline": 2 * time.Second, "no deadline": 0} {
		t.Run(name, func(t *testing.T) {
			simulateEachFault(t, faults, func(t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn, f fault.Fault) {
				lost, survivor := lostAndSurvivor(t, c, f.Role)
				holders, standbys := queueStandbys(t, c, survivor, contender{conn: conn, deadline: deadline})
				time.Sleep(10*time.Second + randomDuration(2*time.Second))

				injectFault(t, f.Kind, c, lost)
				freed := freeLocks(t, survivor, holders)
				time.Sleep(outage)
				var longest time.Duration
				for _, standby := range standbys {
					if !standby.isHolder() {
						t.Errorf("%s is still free after %v", standby.lock, outage)
						continue
					}
					longest = max(longest, standby.since.Sub(freed))
				}
				if t.Logf("the last lock was taken after %.2f s", longest.Seconds()); longest > time.Second {
					t.Error("want all within a second")
				}
			})
		})
	}
}

// The freeze outlasts the HTTP/2 keepalive, so the member finds its connections closed when it resumes.
func TestLocksHaveOneHolderAfterALongFreeze(t *testing.T) {
	simulateEachFault(t, []fault.Fault{fault.Frozen.At(fault.Follower)}, func(t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn, f fault.Fault) {
		lost, survivor := lostAndSurvivor(t, c, f.Role)
		holders, standbys := queueStandbys(t, c, survivor, contender{conn: conn})
		var rivals []*contender
		for _, standby := range standbys {
			rivals = append(rivals, atMember(survivor, standby.lock).queue(t, c))
		}

		heal := injectFault(t, f.Kind, c, lost)
		freeLocks(t, survivor, holders)
		time.Sleep(3 * time.Minute)
		for _, standby := range standbys {
			if !standby.isHolder() {
				t.Errorf("%s waits for the heal", standby.lock)
			}
		}
		heal()
		time.Sleep(15 * time.Second)
		for i, rival := range rivals {
			if rival.isHolder() && standbys[i].isHolder() {
				t.Errorf("%s has two holders", rival.lock)
			}
		}
	})
}

func TestHolderKeepsItsKeyAfterAnAbandonedUnlock(t *testing.T) {
	simulateEachFault(t, eachLockFault(), func(t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn, f fault.Fault) {
		const unlockDeadline = 500 * time.Millisecond
		lost, survivor := lostAndSurvivor(t, c, f.Role)
		var holders []*contender
		for i := range standbyLocks {
			holders = append(holders, contender{rpc: lockCall, conn: conn, lock: fmt.Sprint(lockName, i), deadline: time.Second}.queue(t, c))
			<-holders[i].holds
		}
		must(t, rawPut(t.Context(), conn, "unrelated")) // The next writes then wait for no check.

		heal := injectFault(t, f.Kind, c, lost)
		var relocking sync.WaitGroup
		for _, holder := range holders {
			relocking.Go(func() {
				for within(t.Context(), unlockDeadline, holder.release) != nil && clock.Sleep(t.Context(), 50*time.Millisecond) {
				}
				holder.holds = make(chan struct{})
				holder.callUntilHeld(t.Context())
			})
		}
		time.Sleep(5 * time.Second)
		heal()
		relocking.Wait()
		time.Sleep(10 * time.Second)
		if left := countKeys(t, survivor.Client(), lockName); left != len(holders) {
			t.Errorf("%d of %d holders have lost their key", len(holders)-left, len(holders))
		}
	})
}

func TestLossOfAMemberFailsNoLockAndKeepsTheQueue(t *testing.T) {
	simulateEachFault(t, eachLockFault(), func(t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn, f fault.Fault) {
		lost, _ := lostAndSurvivor(t, c, f.Role)
		var queue []*contender
		for i := range 7 {
			queue = append(queue, contender{rpc: rpcOf(i), conn: conn, lock: lockName}.queue(t, c))
		}
		stop := keepLocking(t, conn)
		time.Sleep(200*time.Millisecond + randomDuration(100*time.Millisecond))

		injectFault(t, f.Kind, c, lost)
		expectTurnsInOrder(t, queue)
		stop()
	})
}

// keepLocking has workers take turns at two locks, so that a fault finds each kind of request in flight. A failed call
// fails the test. Half of the workers set a deadline.
func keepLocking(t *testing.T, conn *grpc.ClientConn) (stop func()) {
	running, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	for i := range 4 {
		rpc, lock, lease := rpcOf(i), fmt.Sprint("busy", i%2), grantLease(t, conn)
		deadline := time.Duration(i/2) * 20 * time.Second
		workers.Go(func() {
			for clock.Sleep(running, randomDuration(5*time.Millisecond)) {
				var release releaseFunc
				err := within(t.Context(), deadline, func(ctx context.Context) (err error) {
					release, err = rpc.call(ctx, conn, lock, lease)
					return err
				})
				if err == nil {
					err = within(t.Context(), deadline, release)
				}
				if err != nil {
					t.Errorf("a %s or its release has failed: %v", rpc, err)
					return
				}
			}
		})
	}
	return func() {
		cancel()
		workers.Wait()
	}
}

func TestWaiterOutlastsALossOfQuorumButANewCallEnds(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		var queue []*contender
		for i := range 4 {
			queue = append(queue, contender{rpc: rpcOf(i), conn: conn, lock: lockName}.queue(t, c))
		}
		lease, followers := grantLease(t, conn), followersOf(t, c)
		for _, m := range followers {
			injectFault(t, fault.Killed, c, m)
		}
		time.Sleep(5 * time.Second)

		for name, call := range map[string]releaseFunc{
			"Lock":   func(ctx context.Context) error { _, err := lockCall.call(ctx, conn, "other", lease); return err },
			"Unlock": queue[0].release,
		} {
			began := time.Now()
			err := call(t.Context())
			if t.Logf("%s: %v after %v", name, err, time.Since(began)); status.Code(err) != codes.Unavailable || time.Since(began) > maxCallWithoutQuorum {
				t.Errorf("want Unavailable within %v", maxCallWithoutQuorum)
			}
			err = within(clientv3.WithRequireLeader(t.Context()), time.Second, call)
			expectError(t, name+" that requires a leader", err, rpctypes.ErrGRPCNoLeader)
		}
		for _, m := range followers {
			must(t, m.Start())
		}
		expectTurnsInOrder(t, queue)
	})
}

// maxCallWithoutQuorum is twice etcd's request timeout, which a read can take, and a little.
const maxCallWithoutQuorum = 15 * time.Second

// A deadline that passes would tell the caller that somebody else holds the lock.
func TestLockSaysAtOnceThatNoMemberCanBeReached(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		conn, _ := viaLibrary.connect(t, c)
		for _, m := range c.Members() {
			injectFault(t, fault.Killed, c, m)
		}
		time.Sleep(time.Second)
		began := time.Now()
		if _, err := lockCall.call(harnessContext(t, setupTimeout), conn, lockName, 1); status.Code(err) != codes.Unavailable || time.Since(began) > time.Second {
			t.Errorf("the call has returned %v after %v, want Unavailable at once", err, time.Since(began))
		}
	})
}
