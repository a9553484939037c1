package report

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
	// maxWait is how long a request for the client's health waits for a round of checks. It applies to Health, Warnings and
	// Ready of package client, to a scrape of the metrics, and to the gateway's /health and relay. It leaves a readiness
	// probe with a timeout of one second enough time to get its response, and must stay below snapshotTimeout in package
	// client.
	maxWait = 750 * time.Millisecond
	// RequestLinger is how long all members are still checked after a request has been served. While that lasts, rounds
	// are 500 ms apart. So a single request causes only one round, and a reader that polls every 100 ms never has to wait.
	RequestLinger = 300 * time.Millisecond
)

// Report holds the snapshot that one client shows to the application. It is safe for concurrent use.
//
// An idle client checks its members only every 20 s, and old results must not be reported as current. So a call of
// [Report.Current] is a *request*: it has the policy start a round of checks, and waits for the result if the snapshot is outdated.
type Report struct {
	// onRequest wakes the policy when [Report.IsRequested] has become true. It must not block, and may be nil.
	onRequest func()
	afterIdle atomic.Bool // See SetAfterIdle.

	mu        sync.Mutex       // Guards the following fields.
	snapshot  *prober.Snapshot // It is nil before the policy's first step.
	hasProber bool             // The members in the snapshot are being checked.
	published chan struct{}    // It is closed when the snapshot is replaced, and nil while no request waits for that.
	// lastRequest is when the latest request arrived, or when it was served if it had to wait.
	lastRequest time.Time
	// waitUntil is the deadline that all waiting requests share. The first request that finds the snapshot outdated
	// sets it, and a current snapshot resets it to zero.
	waitUntil time.Time
}

// New returns an empty report. It calls onRequest, which must not block, when the policy should start checking all members.
func New(onRequest func()) *Report { return &Report{onRequest: onRequest} }

// SetAfterIdle says whether the policy replaces one that gRPC has closed because the channel was idle. The application
// cannot see that, and would not expect the members to be unknown again. So requests then wait for the first round.
func (r *Report) SetAfterIdle(afterIdle bool) { r.afterIdle.Store(afterIdle) }

// IsRequested reports whether all members have to be checked for a reader, and schedules a step for when that ends.
func (r *Report) IsRequested(wake *schedule.Schedule) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return wake.WakeIfPending(r.requestedUntilLocked())
}

// Publish replaces the snapshot, and reports whether that has served a waiting request. If so, [Report.IsRequested] ends
// after [RequestLinger], which can be sooner than it had scheduled.
func (r *Report) Publish(s *prober.Snapshot, hasProber bool) (served bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshot, r.hasProber = s, hasProber
	if served = !r.waitUntil.IsZero() && !r.isOutdatedLocked(); served {
		r.lastRequest, r.waitUntil = time.Now(), time.Time{}
	}
	if r.published != nil {
		close(r.published)
		r.published = nil
	}
	return served
}

// Last returns the latest snapshot, however old it is. It implements route.Report.
func (r *Report) Last() *prober.Snapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.snapshot, &prober.Snapshot{})
}

// Current returns a snapshot in which every healthy member has passed a recent check. It waits for that for at most
// maxWait, or until ctx ends. It implements route.Report.
func (r *Report) Current(ctx context.Context) *prober.Snapshot {
	for {
		waitUntil := r.request()
		s, published := r.latest()
		switch {
		case published == nil:
			return s
		case waitUntil.IsZero(): // The snapshot has become outdated between the two calls above.
			continue
		}
		select {
		case <-published:
			continue
		case <-time.After(time.Until(waitUntil)):
		case <-ctx.Done():
		}
		return withoutOutdatedStates(s, waitUntil.Add(-maxWait))
	}
}

// request has all members checked, and returns the deadline for the result. That is zero if there is nothing to wait for.
func (r *Report) request() (waitUntil time.Time) {
	r.mu.Lock()
	now := time.Now()
	startsChecks := !now.Before(r.requestedUntilLocked())
	if r.isOutdatedLocked() && (startsChecks || r.waitUntil.IsZero()) {
		r.waitUntil = now.Add(maxWait)
	}
	r.lastRequest, waitUntil = now, r.waitUntil
	r.mu.Unlock()
	if startsChecks && r.onRequest != nil {
		r.onRequest()
	}
	return waitUntil
}

// latest returns the snapshot. If that is outdated, it also returns a channel that is closed when there is a newer one.
func (r *Report) latest() (*prober.Snapshot, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isOutdatedLocked() {
		return r.snapshot, nil
	}
	if r.published == nil {
		r.published = make(chan struct{})
	}
	return r.snapshot, r.published
}

// isOutdatedLocked reports whether there is no snapshot yet, or whether some member in it lacks a recent check.
func (r *Report) isOutdatedLocked() bool {
	awaitsFirstRound := r.afterIdle.Load() && r.hasProber
	lacksCheck := func(m prober.Member) bool { return m.Outdated || awaitsFirstRound && m.Since.IsZero() }
	return r.snapshot == nil || slices.ContainsFunc(r.snapshot.Members, lacksCheck)
}

func (r *Report) requestedUntilLocked() time.Time {
	return schedule.Later(r.lastRequest, r.waitUntil).Add(RequestLinger)
}

// withoutOutdatedStates is for a request that has stopped waiting. It returns a copy of the snapshot in which a member
// is unknown instead of healthy if it has passed no check since the request.
func withoutOutdatedStates(latest *prober.Snapshot, requested time.Time) *prober.Snapshot {
	if latest == nil {
		return &prober.Snapshot{}
	}
	s := *latest
	s.Members = slices.Clone(s.Members)
	for i := range s.Members {
		if m := &s.Members[i]; m.Outdated && m.State == prober.Healthy {
			m.State, m.Since, m.Reason = prober.Unknown, requested, "it has not answered the quorum check for this report"
		}
	}
	return &s
}
