//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// waitingCalls are Lock and Campaign calls behind a holder. Nobody repeats them.
type waitingCalls struct {
	*testing.T
	admin    *clientv3.Client
	outcomes chan error
}

// queueWaitingCalls makes the calls with ctx, which has any token. The holder is not on conn.
func queueWaitingCalls(ctx context.Context, t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn) waitingCalls {
	const waiters = 6
	w := waitingCalls{T: t, admin: followersOf(t, c)[1].Client(), outcomes: make(chan error, waiters)}
	atMember(followersOf(t, c)[1], lockName).queue(t, c)
	for i := range waiters {
		lease := grantLease(t, w.admin.ActiveConnection())
		go func() {
			_, err := rpcOf(i).call(ctx, conn, lockName, lease)
			w.outcomes <- err
		}()
	}
	eventually(t, setupTimeout, "all calls wait", func() bool { return countKeys(t, w.admin, lockName) == 1+waiters })
	time.Sleep(time.Second)
	return w
}

// expectEnded wants all calls to fail with the code, and only the holder's key to be left a while later.
func (w waitingCalls) expectEnded(want codes.Code, cleanup time.Duration) {
	w.Helper()
	for range cap(w.outcomes) {
		if err := <-w.outcomes; status.Code(err) != want {
			w.Errorf("a call has ended with %v, want the code %v", err, want)
		}
	}
	time.Sleep(cleanup)
	if left := countKeys(w.T, w.admin, lockName) - 1; left != 0 {
		w.Errorf("%d waiters have left their key", left)
	}
}

func TestAbandonedLockLeavesTheQueueInAFault(t *testing.T) {
	faults := []fault.Fault{fault.Cut.At(fault.Follower), fault.Cut.At(fault.Leader), fault.Killed.At(fault.Leader)}
	simulateEachFault(t, faults, func(t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn, f fault.Fault) {
		ctx, abandon := context.WithCancel(t.Context())
		lost, _ := lostAndSurvivor(t, c, f.Role)
		w := queueWaitingCalls(ctx, t, c, conn)
		injectFault(t, f.Kind, c, lost)
		abandon()
		w.expectEnded(codes.Canceled, 15*time.Second)
	})
}

// addRTT delays the packets between the clients and all members.
func addRTT(t *testing.T, c *cluster.Cluster, rtt time.Duration) {
	setClientFaults(t, c, c.Members(), cluster.Fault{Delay: rtt / 2})
}

// A program can use a short deadline to try a lock.
func TestLockThatEndsWithinItsFirstRoundTripsLeavesNoKey(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		addRTT(t, c, 100*time.Millisecond)
		conn, _ := via.connect(t, c)
		admin := leaderOf(t, c).Client()
		atMember(leaderOf(t, c), lockName).queue(t, c)
		for deadline := 10 * time.Millisecond; deadline < 400*time.Millisecond; deadline += 20 * time.Millisecond {
			lease, began := grantLease(t, admin.ActiveConnection()), time.Now()
			_, err := lockCall.call(harnessContext(t, deadline), conn, lockName, lease)
			if took := time.Since(began); status.Code(err) != codes.DeadlineExceeded || took > deadline+5*time.Millisecond {
				t.Fatalf("with a deadline of %v, the call has returned %v after %v", deadline, err, took)
			}
			if time.Sleep(time.Second); countKeys(t, admin, lockName) != 1 {
				t.Fatalf("with a deadline of %v, its key is left", deadline)
			}
		}
	})
}

func TestAbandonedLockLeavesTheQueueAfterALongOutageOfItsClient(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		ctx, abandon := context.WithCancel(t.Context())
		w := queueWaitingCalls(ctx, t, c, conn)
		setClientFaults(t, c, c.Members(), cluster.Fault{Drop: true})
		abandon()
		time.Sleep(3 * time.Minute)
		setClientFaults(t, c, c.Members(), cluster.Fault{})
		w.expectEnded(codes.Canceled, 15*time.Second)
	})
}

// An asynchronous program may not wait for the response.
func TestUnlockTakesEffectInItsFirstRoundTrip(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const rtt = 50 * time.Millisecond
		c := start(t, cluster.Config{})
		addRTT(t, c, rtt)
		conn, _ := via.connect(t, c)
		for i := range 2 {
			holder := contender{rpc: rpcOf(i), conn: conn, lock: lockName}.queue(t, c)
			<-holder.holds
			_ = within(t.Context(), rtt*9/10, holder.release)
			if time.Sleep(time.Second); countKeys(t, leaderOf(t, c).Client(), lockName) != 0 {
				t.Fatalf("the key of the %s is left", holder.rpc)
			}
		}
	})
}

func TestCloseTakesWaitingCallsOutOfTheQueue(t *testing.T) {
	t.Parallel()
	for name, abandonsFirst := range map[string]bool{"while they wait": false, "just after they were abandoned": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startWithTokens(t, simpleTokens)
				conn, cli := viaLibrary.connect(t, c)
				ctx, abandon := context.WithCancel(t.Context())
				defer abandon()
				w := queueWaitingCalls(ctx, t, c, conn)
				if abandonsFirst {
					abandon()
				}
				closeInTime(t, cli)
				w.expectEnded(codes.Canceled, 100*time.Millisecond)
			})
		})
	}
}

func TestStoppingGatewayTakesWaitingCallsOutOfTheQueue(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithTokens(t, simpleTokens)
		g := grpcGatewayStart(t, c)
		conn := rawDial(t, g.address, nil)
		w := queueWaitingCalls(logInOnce(t, conn, headerToken, cluster.AppUser, cluster.AppPassword).ctx, t, c, conn)
		must(t, g.Signal(syscall.SIGTERM))
		select {
		case <-g.Done:
		case <-time.After(2 * time.Second):
			t.Fatal("the gateway has not exited within 2 s")
		}
		w.expectEnded(codes.Unavailable, 100*time.Millisecond)
	})
}

func closeInTime(t *testing.T, cli *clientv3.Client) {
	t.Helper()
	began := time.Now()
	if err := cli.Close(); err != nil && err != context.Canceled || time.Since(began) >= time.Second {
		t.Errorf("Close has returned %v after %v, want it to succeed within a second", err, time.Since(began))
	}
}

// The contexts of the calls never end, and nobody reads the streams again.
func TestCloseLeavesNoGoroutineOfALockOrAnUnreadStream(t *testing.T) {
	simulate(t, func(t *testing.T) {
		if bubble == nil {
			t.Skip("other tests have goroutines in this process")
		}
		c := start(t, cluster.Config{})
		cli, err := client.New(c.ClientConfig())
		must(t, err)
		ctx, conn := context.Background(), cli.ActiveConnection()
		election := &observedElection{T: t, cluster: c}
		election.proclaim(0)
		observed, err := v3electionpb.NewElectionClient(conn).Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte(lockName)})
		must(t, err)
		_, err = observed.Recv()
		must(t, err)
		renewals, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
		must(t, err)
		for range 3 {
			election.proclaim(time.Second)
			must(t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
		}
		go lockCall.call(ctx, conn, lockName, grantLease(t, conn))
		time.Sleep(time.Second)
		for _, m := range c.Members() {
			thaw := injectFault(t, fault.Frozen, c, m)
			defer thaw()
		}

		closeInTime(t, cli)
		time.Sleep(time.Second)
		stacks := make([]byte, 16<<20)
		for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
			if strings.Contains(stack, "quorumwise/picker") {
				t.Errorf("this goroutine is left:\n%s", stack)
			}
		}
	})
}

// The frozen leader has the first write of each call. It passes those on when it thaws, after the callers have had their turns.
func TestKeyOfAnAbandonedLockStaysAwayAfterAThaw(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const contenders, deadline, freeze = 10, 500 * time.Millisecond, 6 * time.Second
		c := start(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		leader, admin := leaderOf(t, c), followersOf(t, c)[0].Client()
		lease := grantLease(t, admin.ActiveConnection())
		time.Sleep(2 * time.Second)
		// After this write, the next ones need no check.
		must(t, errorOf(lockCall.call(t.Context(), conn, "other", lease)))

		thaw := injectFault(t, fault.Frozen, c, leader)
		var turns sync.WaitGroup
		for i := range contenders {
			turns.Go(func() {
				name := fmt.Sprint(lockName, i)
				if _, err := rpcOf(i).call(harnessContext(t, deadline), conn, name, lease); err == nil {
					t.Errorf("%s was taken at a frozen leader", name)
				}
				release, err := rpcOf(i).call(t.Context(), conn, name, lease)
				if err == nil {
					err = release(t.Context())
				}
				if err != nil {
					t.Errorf("the turn at %s has failed: %v", name, err)
				}
			})
		}
		time.Sleep(freeze)
		thaw()
		turns.Wait()
		time.Sleep(3 * time.Second)
		if returned := countKeys(t, admin, lockName); returned != 0 {
			t.Errorf("%d of %d keys have returned", returned, contenders)
		}
	})
}

// Go's Mutex takes an existing key of its lease without a write. The thawed leader answers late, so the returned keys stay a while.
func TestWithdrawalOfAReturnedKeyTakesNoMutexFromItsHolder(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const contenders, deadline, freeze = 20, 500 * time.Millisecond, 5 * time.Second
		c := start(t, cluster.Config{})
		cli := via.opener(t, c)()
		session, err := concurrency.NewSession(cli)
		must(t, err)
		defer session.Orphan()
		conn, lease := cli.ActiveConnection(), int64(session.Lease())
		leader, admin := leaderOf(t, c), followersOf(t, c)[0].Client()
		thaw := loseLeaderUnnoticed(t, c, fault.Frozen, cli)
		thawsAt := time.Now().Add(freeze)
		var turns sync.WaitGroup
		for i := range contenders {
			turns.Go(func() {
				name := fmt.Sprint(lockName, i)
				if _, err := lockCall.call(harnessContext(t, deadline), conn, name, lease); err == nil {
					t.Errorf("%s was taken at a frozen leader", name)
				}
				release, err := lockCall.call(t.Context(), conn, name, lease)
				must(t, err)
				must(t, release(t.Context()))
				time.Sleep(time.Until(thawsAt) + time.Duration(i)*50*time.Millisecond)
				must(t, concurrency.NewMutex(session, name).Lock(t.Context()))
			})
		}
		time.Sleep(freeze)
		must(t, c.SetClientFault(leader, cluster.Fault{Delay: 500 * time.Millisecond}))
		thaw()
		turns.Wait()
		time.Sleep(3 * time.Second)
		if held := countKeys(t, admin, lockName); held != contenders {
			t.Errorf("%d of %d holders have lost their keys", contenders-held, contenders)
		}
	})
}
