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
}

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
	p.shim.update(func(m *member) { m.sampled(reading, p.history.Latency()) })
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
