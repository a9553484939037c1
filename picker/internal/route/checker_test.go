package route

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// quorumState is how a member of a script answers checks.
type quorumState string

const (
	recovers   quorumState = "recovers"   // It passes them.
	stalls     quorumState = "stalls"     // It holds them for etcd's request timeout.
	leaderless quorumState = "leaderless" // It also refuses those that require a leader.
)

// scriptQuorum is the picker of a member's connection, and answers the checks on it.
type scriptQuorum struct {
	connected
	latency    atomic.Int64
	unreported atomic.Int32 // How many checks have arrived that the output does not show yet.

	mu        sync.Mutex
	state     quorumState
	recovered chan struct{}
}

func newScriptQuorum() *scriptQuorum {
	return &scriptQuorum{state: recovers, recovered: make(chan struct{})}
}

func (q *scriptQuorum) set(state quorumState) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.state = state; state == recovers {
		close(q.recovered)
		q.recovered = make(chan struct{})
	}
}

func answerCheck(ctx context.Context, ready balancer.Picker) error {
	q := ready.(*scriptQuorum)
	q.unreported.Add(1)
	q.mu.Lock()
	state, recovered := q.state, q.recovered
	q.mu.Unlock()
	switch {
	case state == recovers:
		send.Sleep(ctx, time.Duration(q.latency.Load()))
		return ctx.Err()
	case state == leaderless && rpc.LeaderModeOf(ctx) == rpc.RequireLeader:
		return rpctypes.ErrGRPCNoLeader
	}
	select {
	case <-recovered:
		return nil
	case <-time.After(rpc.RequestTimeout):
		return rpctypes.ErrGRPCTimeout
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestClosedCheckerHasEndedItsChecksAndStartsNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, q := newChecker(answerCheck), newScriptQuorum()
		q.set(stalls)
		member := func() *candidate { return &candidate{conn: &inflight.Conn{}, link: link{picker: q}} }
		before, after, began := member(), member(), time.Now()
		k.request(began, before, rpc.AwaitLeader, nil)
		synctest.Wait()
		if k.close(); before.conn.Busy() || time.Since(began) > 0 {
			t.Errorf("after %v, the check is in flight: %t", time.Since(began), before.conn.Busy())
		}
		k.request(began, after, rpc.AwaitLeader, nil)
		if synctest.Wait(); q.unreported.Load() != 1 {
			t.Errorf("the member got %d checks, want only the first", q.unreported.Load())
		}
	})
}
