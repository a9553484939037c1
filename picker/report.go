package picker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

// maxReportWait is how long a question after a rest waits for a round of checks. It leaves a readiness probe with
// a timeout of a second the time to get its answer.
const maxReportWait = 750 * time.Millisecond

// clientReport is what one client tells the application about the members. Reading it is a use of the prober, so
// that old knowledge is never reported as current.
type clientReport struct {
	afterIdle  atomic.Bool // The policy is that of a channel which gRPC had disconnected, so its first round is awaited.
	isAsked    atomic.Bool
	onFirstAsk func() // It must not block, and may be nil.

	mu        sync.Mutex // Guards the following.
	snapshot  *prober.Snapshot
	probes    *prober.Handle // Nil if the client has no prober.
	changed   chan struct{}  // Closed when snapshot is replaced. Nil while nobody waits.
	waitUntil time.Time      // Set by the first question that finds the snapshot outdated.
}

// isOutdated also holds before the first snapshot. It requires the lock.
func (r *clientReport) isOutdated() bool {
	awaitsFirstRound := r.afterIdle.Load() && r.probes != nil
	isOld := func(m prober.Member) bool { return m.Outdated || awaitsFirstRound && m.Since.IsZero() }
	return r.snapshot == nil || slices.ContainsFunc(r.snapshot.Members, isOld)
}

func (r *clientReport) publish(s *prober.Snapshot, probes *prober.Handle) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshot, r.probes = s, probes
	if !r.isOutdated() {
		r.waitUntil = time.Time{}
	}
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// ask has the members checked, and returns until when to wait for the result.
func (r *clientReport) ask() (waitUntil time.Time) {
	if !r.isAsked.Swap(true) && r.onFirstAsk != nil {
		r.onFirstAsk()
	}
	r.mu.Lock()
	if r.isOutdated() && r.waitUntil.IsZero() {
		r.waitUntil = time.Now().Add(maxReportWait)
	}
	probes, waitUntil := r.probes, r.waitUntil
	r.mu.Unlock()
	if probes != nil {
		probes.NoteInterest()
	}
	return waitUntil
}

// latest returns a nil channel if the snapshot is current, and else one that announces the next.
func (r *clientReport) latest() (*prober.Snapshot, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isOutdated() {
		return r.snapshot, nil
	}
	if r.changed == nil {
		r.changed = make(chan struct{})
	}
	return r.snapshot, r.changed
}

// current implements route.Report.
func (r *clientReport) current(ctx context.Context) *prober.Snapshot {
	for {
		waitUntil := r.ask()
		s, changed := r.latest()
		switch {
		case changed == nil:
			return s
		case waitUntil.IsZero(): // It has only just become outdated.
			continue
		}
		select {
		case <-changed:
			continue
		case <-time.After(time.Until(waitUntil)):
		case <-ctx.Done():
		}
		return withoutOldStates(s, waitUntil.Add(-maxReportWait))
	}
}

// withoutOldStates calls no member healthy that has passed no check since the question.
func withoutOldStates(latest *prober.Snapshot, asked time.Time) *prober.Snapshot {
	if latest == nil {
		return &prober.Snapshot{}
	}
	s := *latest
	s.Members = slices.Clone(s.Members)
	for i := range s.Members {
		if m := &s.Members[i]; m.Outdated && m.State == prober.Healthy {
			m.State, m.Since, m.Reason = prober.Unknown, asked, "no answer to a quorum check since this client was idle"
		}
	}
	return &s
}
