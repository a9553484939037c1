package servershim

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
	"github.com/quorumwise/quorumwise/servershim/internal/slowleader"
)

// sampler reads the member's metrics for its disk latency and role, and drives the mover.
type sampler struct {
	shim    *Shim
	source  etcdmetrics.Source
	mover   *mover // nil unless a slow leader is to be replaced
	history slowleader.History
	failed  bool // the previous reading failed while the member was up

	slowDiskLogged time.Time
}

// slowDiskInterval is the time between two lines about a slow disk.
const slowDiskInterval = 10 * time.Minute

// sampleMetrics runs a sampler until ctx ends, if the source has metrics.
func (s *Shim) sampleMetrics(ctx context.Context) {
	mover := s.newMover()
	if source, ok := s.src.(etcdmetrics.Source); ok {
		p := sampler{shim: s, source: source, mover: mover}
		every(ctx, slowleader.SampleInterval, func() { p.step(ctx) })
	}
}

func (p *sampler) step(ctx context.Context) {
	reading, err := p.read(ctx)
	if ctx.Err() != nil {
		return
	}
	now, state := time.Now(), p.shim.state()
	p.report(state, err)
	var sampled bool
	if err == nil {
		sampled = p.history.Add(now, reading, state.Term)
	} else {
		p.history = slowleader.History{} // Stale samples could make a slow member look fast.
	}
	var delaysFollowers bool
	p.shim.update(func(m *member) {
		m.sampled(reading, p.history.Latency())
		delaysFollowers = m.slowLeaderAllowance() > leastWindow
	})
	if delaysFollowers {
		p.logSlowDisk(now, state)
	}
	if p.mover == nil {
		return
	}
	if sampled {
		if p.history.NeedsPing() {
			p.history.SetPing(p.mover.ping(ctx))
		}
		p.mover.consider(ctx, p.history.Samples())
	}
	p.mover.prepare(ctx)
}

// logSlowDisk names the cause when the followers' checks wait for this leader's disk. Its own allowance hides that, so
// otherwise only the sound members would appear in a log.
func (p *sampler) logSlowDisk(now time.Time, state healthsvc.State) {
	if now.Sub(p.slowDiskLogged) < slowDiskInterval {
		return
	}
	p.slowDiskLogged = now
	p.shim.log.Warn("the member leads, and its disk is so slow that the other members can miss their quorum checks",
		"member", state.Member, "disk_latency", p.history.Latency().Round(time.Millisecond),
		"remedy", "check the disk, and move the leadership to a member with a faster one", "event", "leader_disk_slow")
}

func (p *sampler) read(ctx context.Context) (etcdmetrics.Reading, error) {
	ctx, cancel := context.WithTimeout(ctx, slowleader.SampleInterval)
	defer cancel()
	reading, err := p.source.ReadMetrics(ctx)
	if own := p.shim.state().Member; own != 0 && reading.Member != 0 && reading.Member != own {
		return etcdmetrics.Reading{}, fmt.Errorf("the metrics are those of member %v, not %v", reading.Member, own)
	}
	return reading, err
}

// report warns about metrics that are missing twice in a row, unless the member itself is down.
func (p *sampler) report(state healthsvc.State, err error) {
	repeated := p.failed
	p.failed = err != nil && (state.Quorum || state.Learner)
	switch {
	case err == nil:
		p.shim.warnings.clear(healthsvc.CauseNoMetrics)
	case repeated && p.failed:
		p.shim.warnings.set(healthsvc.Warning{
			Cause:  healthsvc.CauseNoMetrics,
			Detail: "the disk latency is unknown, so a slow member is neither reported nor replaced as leader: " + err.Error(),
			Remedy: "set --etcd-metrics-url to one of the member's --listen-metrics-urls",
		})
	}
}
