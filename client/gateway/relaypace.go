package gateway

import (
	"context"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

// These limits for /health and /metrics are as in gRPC mode.
const (
	// maxRefreshWait is how long a request waits for a round of checks.
	maxRefreshWait = 750 * time.Millisecond
	// minRefreshInterval is how long the result of that round serves further requests.
	minRefreshInterval = 500 * time.Millisecond
)

// relayPace applies [Config.CheckInterval] to the prober of the TCP relay. The relay sees no calls, and a new connection
// can go to any member, so all members get that interval. Without one, the prober checks them in every round.
type relayPace struct {
	checker     *prober.Handle
	interval    time.Duration
	isSlow      bool // The interval is in effect.
	lastRefresh time.Time
}

// slowDown sets the interval after the first round with a quorum. With intervals, the prober would not wait for all members
// in that round, and the first clients would stay away from a preferred member that answers later.
func (p *relayPace) slowDown(s *prober.Snapshot) {
	if p.interval != 0 && s.Lost.IsZero() {
		p.checker.SetIntervals(p.interval, nil)
		p.isSlow = true
	}
}

// refresh returns when no member's state rests on an old check. In an outage, the prober checks all members anyway.
func (p *relayPace) refresh(ctx context.Context) {
	if !p.isSlow || time.Since(p.lastRefresh) < minRefreshInterval {
		return
	}
	p.lastRefresh = time.Now()
	p.checker.SetIntervals(0, nil)
	defer p.checker.SetIntervals(p.interval, nil)
	ctx, cancel := context.WithTimeout(ctx, maxRefreshWait)
	defer cancel()
	isOutdated := func(m prober.Member) bool { return m.Outdated }
	for s, changed := p.checker.Snapshot(); s.Lost.IsZero() && slices.ContainsFunc(s.Members, isOutdated); s, changed = p.checker.Snapshot() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
