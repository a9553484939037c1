package habit

import (
	"context"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// Pace tells applications when to rest. Those that share one rest at the same moments, and so stay comparable.
// A resting application starts no call, except its [RareCalls] and [Questions]. Its watches and leases stay.
type Pace struct {
	mu      sync.Mutex
	resting bool
	changed chan struct{} // It is closed and replaced when resting changes.
}

// NewPace returns a pace that is busy.
func NewPace() *Pace { return &Pace{changed: make(chan struct{})} }

// Rest lets the calls in flight end, and holds back the next ones.
func (p *Pace) Rest() { p.set(true) }

// Resume ends a rest.
func (p *Pace) Resume() { p.set(false) }

func (p *Pace) set(resting bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resting != resting {
		close(p.changed)
		p.resting, p.changed = resting, make(chan struct{})
	}
}

// Bursts interrupt a rest. The zero value does not.
type Bursts struct {
	After time.Duration // so much rest
	For   time.Duration
}

// RestFor spends the time in rests and bursts. The applications are still resting when it returns.
func (p *Pace) RestFor(ctx context.Context, d time.Duration, bursts Bursts) {
	p.Rest()
	for cycle := bursts.After + bursts.For; bursts.For > 0 && d > cycle && ctx.Err() == nil; d -= cycle {
		clock.Sleep(ctx, bursts.After)
		p.Resume()
		clock.Sleep(ctx, bursts.For)
		p.Rest()
	}
	clock.Sleep(ctx, d)
}

// AwaitWork returns true when the applications are not resting, and false if ctx ends first. A nil pace never rests.
func (p *Pace) AwaitWork(ctx context.Context) bool { return p == nil || p.await(ctx, false) }

// AwaitRest returns true when the applications are resting, and false if ctx ends first.
func (p *Pace) AwaitRest(ctx context.Context) bool { return p.await(ctx, true) }

func (p *Pace) await(ctx context.Context, resting bool) bool {
	for ctx.Err() == nil {
		p.mu.Lock()
		reached, changed := p.resting == resting, p.changed
		p.mu.Unlock()
		if reached {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}
