package route

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// checkTimeout ends a check on a silent connection. etcd can take twice its request timeout to refuse a read.
const checkTimeout = 2*rpc.RequestTimeout + time.Second

// Check makes a [rpc.QuorumRead] on one connection, past all interceptors. It returns nil if that has passed.
type Check func(ctx context.Context, ready balancer.Picker) error

// checker owns the goroutines that make the checks of one policy, for the gate and for [picker.enlist].
type checker struct {
	check Check
	ended chan struct{} // The writes that wait have to be picked again.

	mu      sync.Mutex // No goroutine starts after cancel.
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newChecker(check Check) *checker {
	k := &checker{check: check, ended: make(chan struct{}, 1)}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	return k
}

// request starts a check of the member, unless one that began within checkSharedFor is still in flight. Writes that wait at
// the same time thus share one check. Its end wakes them without a step of the policy, see [Loop.WakeCalls].
//
// leaderChanged reports whether the leader has changed since m was described.
func (k *checker) request(now time.Time, m *candidate, mode rpc.LeaderMode, leaderChanged func() bool) {
	if !m.conn.Quorum.ClaimCheck(now, mode, checkSharedFor) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ctx.Err() == nil {
		k.running.Go(func() {
			k.run(m, mode, leaderChanged)
			m.conn.Quorum.ReleaseCheck(now, mode)
			k.announce()
		})
	}
}

// run makes one check, and records the result in the member's [inflight.Quorum]. The check is listed as a call in flight,
// so that a late one has the prober check all members, and has a silent connection pinged.
func (k *checker) run(m *candidate, mode rpc.LeaderMode, leaderChanged func() bool) {
	ctx, cancel := context.WithTimeout(mode.ApplyTo(k.ctx), checkTimeout)
	defer cancel()
	c := inflight.NewCall(ctx, rpc.Request{Kind: rpc.Check})
	sent := time.Now()
	done := c.Track(m.conn, inflight.Placement{Started: sent})
	err := k.check(c, m.picker)
	done(balancer.DoneInfo{Err: err})
	switch {
	case err == nil && leaderChanged():
		// A leader change fails only etcd's oldest batch of reads. The next batch passes, late by the whole election or
		// partition, and its latency says nothing about the writes that follow.
		m.conn.Quorum.OnRead(time.Now())
		return
	case err == nil:
		now := time.Now()
		m.conn.Quorum.OnCheck(now, now.Sub(sent))
		if took := now.Sub(sent); m.health.Leads && took >= inflight.SlowWrite {
			m.conn.Writes.Observe(now, took) // The writes that follow will be as slow, see slowLeader.
		}
		return
	case errors.Is(err, rpctypes.ErrGRPCLeaderChanged):
		return // The next check is likely to pass, and a handover takes only milliseconds.
	case c.Err() == nil:
		m.conn.Quorum.OnRefusal(mode, inflight.Refusal{At: time.Now(), Err: err})
		k.announce()
	}
	select {
	case <-time.After(refusalPause):
	case <-k.ctx.Done():
	}
}

func (k *checker) announce() {
	select {
	case k.ended <- struct{}{}:
	default:
	}
}

func (k *checker) close() {
	k.mu.Lock()
	k.cancel()
	k.mu.Unlock()
	k.running.Wait()
}
