package picker

import (
	"context"
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/prober"
)

// call is one attempt of an RPC. It is also the attempt's context, which is how Pick finds it.
type call struct {
	context.Context
	request
	attempt  int                     // how many came before it
	end      context.CancelCauseFunc // any goroutine may call it
	done     func(balancer.DoneInfo) // gRPC calls it when the call leaves its member
	progress *streamProgress         // nil for a unary call
	mover    watchMover              // nil unless it is a watch stream that we resume
	snapshot *prober.Snapshot        // the answer to a query

	// Pick sets the fields below under the member's lock.
	member       *member
	placed       placement
	older, newer *call // the member's list, which needs no allocation
}

// placement records how a call came to its member.
type placement struct {
	started  time.Time
	routed   time.Time // when its routes were planned
	choices  int       // how many members took watches then
	atLeader bool
}

// callState is a copy of what the pure rules need to know about a call.
type callState struct {
	call *call
	request
	placement
	attempt      int
	resumable    bool      // a watch stream that we reopen ourselves
	downloading  bool      // see streamProgress
	waitingSince time.Time // see streamProgress
}

type callKey struct{}

func newCall(ctx context.Context, r request) *call {
	c := &call{request: r}
	c.Context, c.end = context.WithCancelCause(ctx)
	c.done = func(balancer.DoneInfo) { c.member.untrack(c) }
	return c
}

// Value implements context.Context.
func (c *call) Value(key any) any {
	if key == (callKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// succeeded releases a unary call that was answered.
func (c *call) succeeded() {
	c.end(nil)
	switch {
	case c.member == nil: // Another policy has routed it.
	case c.kind == write && c.placed.atLeader:
		now := time.Now()
		c.member.observeWrite(now, now.Sub(c.placed.started))
	case c.isPointRead():
		c.member.observeRead(time.Since(c.placed.started))
	}
}

// state requires the lock of the call's member.
func (c *call) state() callState {
	s := callState{call: c, request: c.request, placement: c.placed, attempt: c.attempt, resumable: c.mover != nil}
	if p := c.progress; p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		s.downloading, s.waitingSince = p.downloading, p.waitingSince
	}
	return s
}

func (m *member) track(c *call, p placement) {
	m.inFlight[c.kind].Add(1)
	m.mu.Lock()
	defer m.mu.Unlock()
	c.member, c.placed = m, p
	if c.older = m.newest; c.older != nil {
		c.older.newer = c
	}
	m.newest = c
}

func (m *member) untrack(c *call) {
	m.inFlight[c.kind].Add(-1)
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.older != nil {
		c.older.newer = c.newer
	}
	if c.newer != nil {
		c.newer.older = c.older
	} else {
		m.newest = c.older
	}
	c.older, c.newer = nil, nil
}

// calls lists the calls in flight that have not been ended.
func (m *member) calls() []callState {
	m.mu.Lock()
	defer m.mu.Unlock()
	var calls []callState
	for c := m.newest; c != nil; c = c.older {
		if c.Err() == nil {
			calls = append(calls, c.state())
		}
	}
	return calls
}

// count returns how many calls of the given kinds are in flight.
func (m *member) count(of ...kind) (n int32) {
	for _, k := range of {
		n += m.inFlight[k].Load()
	}
	return n
}
