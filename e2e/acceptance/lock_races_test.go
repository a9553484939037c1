//go:build acceptance

package acceptance

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// rpcHook is a stats.Handler. gRPC calls it in the goroutine of a unary call, so it can hold that call up.
type rpcHook func(context.Context, stats.RPCStats)

func (h rpcHook) HandleRPC(ctx context.Context, s stats.RPCStats)                 { h(ctx, s) }
func (rpcHook) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (rpcHook) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (rpcHook) HandleConn(context.Context, stats.ConnStats)                       {}

// interruptLockAtItsTurn lets a Lock wait behind a holder, which then unlocks. It calls interrupt when the waiter's read of
// the queue has succeeded, and before the waiter sees that its key is the oldest. It returns the number of keys in the queue a
// while later, and the error of the Lock.
func interruptLockAtItsTurn(t *testing.T, interrupt func(cli *clientv3.Client, abandon func())) (keys int, _ error) {
	type waiterKey struct{}
	c := start(t, cluster.Config{})
	ctx, abandon := context.WithCancel(context.WithValue(t.Context(), waiterKey{}, true))
	defer abandon()
	var isArmed atomic.Bool
	hasRead, resume := make(chan struct{}), make(chan struct{})
	cfg := c.ClientConfig()
	cfg.DialOptions = append(cfg.DialOptions, grpc.WithStatsHandler(rpcHook(func(ctx context.Context, s stats.RPCStats) {
		// The watch of the waiter also ends, but with a cancellation.
		if end, isEnd := s.(*stats.End); isEnd && end.Error == nil && ctx.Value(waiterKey{}) != nil && isArmed.Swap(false) {
			close(hasRead)
			<-resume
		}
	})))
	cli, admin := newClient(t, cfg), leaderOf(t, c).Client()
	holder := atMember(leaderOf(t, c), lockName).queue(t, c)
	<-holder.holds
	lease, outcome := grantLease(t, admin.ActiveConnection()), make(chan error, 1)
	go func() {
		_, err := lockCall.call(ctx, cli.ActiveConnection(), lockName, lease)
		outcome <- err
	}()
	eventually(t, setupTimeout, "the call waits", func() bool { return countKeys(t, admin, lockName) == 2 })
	time.Sleep(time.Second)

	isArmed.Store(true)
	must(t, holder.release(t.Context()))
	<-hasRead
	interrupt(cli, abandon)
	time.Sleep(time.Second)
	close(resume)
	err := <-outcome
	time.Sleep(time.Second)
	return int(countKeys(t, admin, lockName)), err
}

func TestLockFailsIfCloseDeletesItsKeyAtItsTurn(t *testing.T) {
	simulate(t, func(t *testing.T) {
		keys, err := interruptLockAtItsTurn(t, func(cli *clientv3.Client, _ func()) { closeInTime(t, cli) })
		if err == nil || keys != 0 {
			t.Errorf("the Lock has returned %v and left %d keys, want an error and none", err, keys)
		}
	})
}

func TestLockThatSucceedsAfterItsCallerHasLeftDeletesItsKey(t *testing.T) {
	simulate(t, func(t *testing.T) {
		keys, err := interruptLockAtItsTurn(t, func(_ *clientv3.Client, abandon func()) { abandon() })
		if status.Code(err) != codes.Canceled || keys != 0 {
			t.Errorf("the Lock has returned %v and left %d keys, want a cancellation and none", err, keys)
		}
	})
}
