package picker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// maxReportWait is how long a question waits for a round of checks. It leaves a readiness probe with a timeout of a
	// second the time to get its answer.
	maxReportWait = 750 * time.Millisecond
	// questionLasts is how long all members are checked after a question has been answered. A single question ends before
	// a second round, and a reader that polls never has to wait.
	questionLasts = 300 * time.Millisecond
)

// clientReport is what one client tells the application about the members. A question has the members checked, so
// that old knowledge is never reported as current.
type clientReport struct {
	afterIdle atomic.Bool // The policy is that of a channel which gRPC had disconnected, so its first round is awaited.
	onAsk     func()      // It is called when isAsked has become true, and must not block. It may be nil.

	mu           sync.Mutex // Guards the following.
	snapshot     *prober.Snapshot
	probed       bool          // The client has a prober.
	changed      chan struct{} // Closed when snapshot is replaced. Nil while nobody waits.
	lastQuestion time.Time
	waitUntil    time.Time // Set by the first question that finds the snapshot outdated.
}

// isOutdated also holds before the first snapshot. It requires the lock.
func (r *clientReport) isOutdated() bool {
	awaitsFirstRound := r.afterIdle.Load() && r.probed
	isOld := func(m prober.Member) bool { return m.Outdated || awaitsFirstRound && m.Since.IsZero() }
	return r.snapshot == nil || slices.ContainsFunc(r.snapshot.Members, isOld)
}

// askedUntil requires the lock.
func (r *clientReport) askedUntil() time.Time {
	return schedule.Later(r.lastQuestion, r.waitUntil).Add(questionLasts)
}

// isAsked reports whether the members have to be checked for a reader, and schedules a step for when that ends.
func (r *clientReport) isAsked(wake *schedule.Schedule) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return wake.WakeIfPending(r.askedUntil())
}

// publish reports whether the snapshot has answered a question, which brings the end of isAsked nearer.
func (r *clientReport) publish(s *prober.Snapshot, probed bool) (answered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshot, r.probed = s, probed
	if answered = !r.waitUntil.IsZero() && !r.isOutdated(); answered {
		r.lastQuestion, r.waitUntil = time.Now(), time.Time{}
	}
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
	return answered
}

// ask has the members checked, and returns until when to wait for the result.
func (r *clientReport) ask() (waitUntil time.Time) {
	r.mu.Lock()
	now := time.Now()
	isNew := !now.Before(r.askedUntil())
	if r.isOutdated() && (isNew || r.waitUntil.IsZero()) {
		r.waitUntil = now.Add(maxReportWait)
	}
	r.lastQuestion, waitUntil = now, r.waitUntil
	r.mu.Unlock()
	if isNew && r.onAsk != nil {
		r.onAsk()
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

// Last implements route.Report.
func (r *clientReport) Last() *prober.Snapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.snapshot, &prober.Snapshot{})
}

// Current implements route.Report.
func (r *clientReport) Current(ctx context.Context) *prober.Snapshot {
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
			m.State, m.Since, m.Reason = prober.Unknown, asked, "it has not answered the quorum check for this report"
		}
	}
	return &s
}
