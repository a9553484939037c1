package picker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

// maxReportWait is how long a question after a rest waits for a round of checks. It leaves a readiness probe with
// a timeout of a second the time to get its answer.
const maxReportWait = 750 * time.Millisecond

// clientReport is what one client tells the application about the members. Reading it is a use of the prober, so
// that old knowledge is never reported as current.
type clientReport struct {
	mu        sync.Mutex // Guards the following.
	snapshot  *prober.Snapshot
	probes    *prober.Handle // Nil if the client has no prober.
	changed   chan struct{}  // Closed when snapshot is replaced. Nil while nobody waits.
	waitUntil time.Time      // Set by the first question that finds the snapshot outdated.
}

// newClientReport returns a report that is outdated until the first snapshot.
func newClientReport() *clientReport {
	return &clientReport{snapshot: &prober.Snapshot{Outdated: true}}
}

func (r *clientReport) publish(s *prober.Snapshot, probes *prober.Handle) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshot, r.probes = s, probes
	if !s.Outdated {
		r.waitUntil = time.Time{}
	}
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// ask has the members checked, and returns until when to wait for the result.
func (r *clientReport) ask() (waitUntil time.Time) {
	r.mu.Lock()
	if r.snapshot.Outdated && r.waitUntil.IsZero() {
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
	if !r.snapshot.Outdated {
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
		return withoutOldStates(*s, waitUntil.Add(-maxReportWait))
	}
}

// withoutOldStates is the answer if no member has passed a check since the question. For how long none has is not known.
func withoutOldStates(s prober.Snapshot, asked time.Time) *prober.Snapshot {
	s.Members = slices.Clone(s.Members)
	for i := range s.Members {
		if m := &s.Members[i]; m.State != prober.Excluded {
			m.State, m.Since, m.Reason = prober.Unknown, asked, "no member has passed a quorum check since this client was idle"
		}
	}
	return &s
}
