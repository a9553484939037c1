package servershim

import (
	"context"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
)

// The shim finds out what its member is before it checks it. A learner would count the check as a failed call, and
// a distant member would log it. Status cannot be used for this: see [Shim.checkQuorum].

// identifyTimeout is the longest that unreachable metrics delay the first check.
const identifyTimeout = 250 * time.Millisecond

// identifier is a [Source] whose checks show in the log and the metrics of etcd.
type identifier interface {
	// identify fails if the member does not answer. The reading is empty unless it is known to be the member's own.
	identify(context.Context) (etcdmetrics.Reading, error)
}

// nextCheck returns the call to make when a quorum check is due.
func (s *Shim) nextCheck(identified bool) func(context.Context, time.Time) {
	src, ok := s.src.(identifier)
	if !ok || identified {
		return s.checkQuorum
	}
	return func(ctx context.Context, due time.Time) { s.firstCheck(ctx, src, due) }
}

// firstCheck identifies the member, and then makes the first quorum check unless the member is a learner. [remote.identify]
// says when the member cannot be identified, and waits for its metrics for at most identifyTimeout.
func (s *Shim) firstCheck(ctx context.Context, src identifier, due time.Time) {
	s.update(func(m *member) { m.firstIsOut = true })
	own, err := src.identify(ctx)
	if err != nil {
		s.checkFailed(due, membership.Report{}, err)
		return
	}
	s.update(func(m *member) { m.identify(due, own) })
	if !own.Learner {
		s.checkQuorum(ctx, time.Now()) // The time until now is no part of the round trip.
	}
}

// identify compares the metrics with the member's ID, because --etcd-metrics-url may lead to another member.
// With authentication, the read has no ID before the first login, and a check does not wait for that.
//
// So with passwords the metrics are skipped, and the first check is an ordinary one, as it is without metrics. etcd can
// then log it as slow, and a learner counts it as a failed call. Otherwise the first check is a quiet one.
func (r *remote) identify(ctx context.Context) (etcdmetrics.Reading, error) {
	read, err := r.CheckRead(ctx)
	if err != nil || read.Member == 0 {
		return etcdmetrics.Reading{}, err
	}
	// The read may have spent most of the deadline waiting for etcd to start.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), identifyTimeout)
	defer cancel()
	reading, err := r.ReadMetrics(ctx)
	if err != nil || reading.Member != read.Member {
		return etcdmetrics.Reading{}, nil // The sampler warns about this.
	}
	r.checks.presumeDistant(reading.Version)
	return reading, nil
}
