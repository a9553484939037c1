package servershim

import (
	"context"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
	"github.com/quorumwise/quorumwise/servershim/internal/slowleader"
)

// The shim finds out what its member is before it checks it. A learner would count the check as a failed call, and
// a distant member would log it. Status cannot be used for this: see [Shim.checkQuorum].

// identifyTimeout is the longest that hanging metrics delay the first check. The sampler waits just as long. etcd renders
// its whole page for each request, which can take a second on a busy host.
const identifyTimeout = slowleader.SampleInterval

// identifier is a [Source] whose checks show in the log and the metrics of etcd.
type identifier interface {
	// identify returns an empty reading unless the metrics are known to be those of the given member.
	identify(context.Context, membership.ID) etcdmetrics.Reading
}

// nextCheck returns the call to make when a quorum check is due. The context running ends when the shim stops.
func (s *Shim) nextCheck(running context.Context, identified bool) func(context.Context, time.Time) {
	src, ok := s.src.(identifier)
	if !ok || identified {
		return s.checkQuorum
	}
	return func(_ context.Context, due time.Time) { s.firstCheck(running, src, due) }
}

// firstCheck identifies the member, and then makes the first quorum check unless the member is a learner. Each of its calls
// has a timeout of its own, because the one before may have waited for etcd to start.
func (s *Shim) firstCheck(running context.Context, src identifier, due time.Time) {
	var hasBegun bool
	if s.update(func(m *member) { hasBegun = m.beginIdentifying() }); !hasBegun {
		return
	}
	own, err := s.readOwnMetrics(running, src)
	if err != nil {
		s.checkFailed(due, membership.Report{}, err)
		s.update(func(m *member) { m.identifying = false })
		return
	}
	s.update(func(m *member) { m.identify(due, own) })
	if !own.Learner {
		ctx, cancel := context.WithTimeout(running, s.member.election)
		defer cancel()
		s.checkQuorum(ctx, time.Now()) // The time until now is no part of the round trip.
	}
}

// readOwnMetrics fails if the member does not answer. It needs the member's ID, because --etcd-metrics-url may lead to
// another member. With authentication, the read has no ID before the first login, and a check does not wait for that.
//
// So with passwords the metrics are skipped, and the first check is an ordinary one, as it is without metrics. etcd can
// then log it as slow, and a learner counts it as a failed call.
func (s *Shim) readOwnMetrics(running context.Context, src identifier) (etcdmetrics.Reading, error) {
	ctx, cancel := context.WithTimeout(running, s.member.election)
	defer cancel()
	read, err := s.src.CheckRead(ctx)
	if err != nil || read.Member == 0 {
		return etcdmetrics.Reading{}, err
	}
	ctx, cancel = context.WithTimeout(running, identifyTimeout)
	defer cancel()
	return src.identify(ctx, read.Member), nil
}

// identify also makes the first check a quiet one, if the metrics are the member's own.
func (r *remote) identify(ctx context.Context, id membership.ID) etcdmetrics.Reading {
	reading, err := r.ReadMetrics(ctx)
	if err != nil || reading.Member != id {
		return etcdmetrics.Reading{} // The sampler warns about this.
	}
	r.checks.presumeDistant(reading.Version)
	return reading
}
