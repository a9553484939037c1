package prober

import (
	"cmp"
	"time"
)

const (
	// The bounds of the deadline that a member's own RTT earns it.
	minCheckDeadline = 100 * time.Millisecond
	maxCheckDeadline = 500 * time.Millisecond
	// The bounds of the time after which a check is cancelled, unless its deadline is later.
	minCheckTimeout = time.Second
	maxCheckTimeout = 5 * time.Second
	// The bounds of the time between two checks that only correct a high estimate.
	minRemeasureInterval, maxRemeasureInterval = 4 * time.Second, time.Hour
)

// rttEstimator keeps the smoothed mean and deviation of a member's check latency, as TCP does (RFC 6298).
type rttEstimator struct {
	mean, deviation time.Duration
	latest          time.Duration    // The newest sample.
	pending         time.Duration    // The best sample since the last round ended, or zero.
	recent          [3]time.Duration // The newest answers, samples or not.
	connected       bool             // A check has succeeded.
	lateSince       time.Time        // When the first of an unbroken series of late answers arrived.

	remeasureInterval time.Duration // Zero before the first correction.
}

// answer describes a successful check.
type answer struct {
	sent       time.Time
	inTime     bool
	hasShim    bool
	peerPassed bool // Another member passed the rounds in which the check was in flight.
}

func (e *rttEstimator) known() bool { return e.mean > 0 }

// isTimelyWithoutSamples reports whether the only answer was in time although it included the handshakes.
func (e *rttEstimator) isTimelyWithoutSamples() bool {
	return !e.known() && e.connected && e.lateSince.IsZero()
}

// record keeps only the fastest answer per round, because a member that resumes answers all pending checks at once.
func (e *rttEstimator) record(now time.Time, a answer) {
	took := max(now.Sub(a.sent), time.Nanosecond)
	e.recent = [3]time.Duration{took, cmp.Or(e.recent[0], took), cmp.Or(e.recent[1], took)}
	if e.isSample(a) {
		e.pending = min(cmp.Or(e.pending, took), took)
	}
	e.connected = true
	switch {
	case a.inTime:
		e.lateSince = time.Time{}
	case e.lateSince.IsZero():
		e.lateSince = now
	}
}

// isSample reports whether an answer tells how long the member normally takes.
func (e *rttEstimator) isSample(a answer) bool {
	switch {
	case !e.connected:
		return false // The first answer includes the handshakes.
	case a.inTime:
		return true
	case !e.known() && !e.lateSince.IsZero() && a.sent.After(e.lateSince):
		return true // It has never been in time, so it is far away. A single late answer can be a stall.
	case a.peerPassed && !a.hasShim:
		return true // This member has become slower. If it was a stall, the next samples correct that.
	}
	// After a stall or an election the next check is fast again, but on a slow path it is late too.
	return !e.lateSince.IsZero() && a.sent.After(e.lateSince)
}

func (e *rttEstimator) commitSample() {
	sample := e.pending
	switch {
	case sample == 0:
		return
	case e.known():
		e.deviation += ((sample - e.mean).Abs() - e.deviation) / 4
		e.mean += (sample - e.mean) / 8
	default:
		e.mean, e.deviation = sample, sample/2
	}
	e.latest, e.pending = sample, 0
}

// needsRemeasuring reports whether a check is due although a shim vouches. Heartbeats leave the estimate as it was,
// and one from an overload, as when a fleet starts, would delay every later ejection.
func (e *rttEstimator) needsRemeasuring(sinceCheck time.Duration) bool {
	doubtful := !e.known() || e.upperBound() > minCheckDeadline
	return doubtful && sinceCheck >= max(e.remeasureInterval, minRemeasureInterval)
}

// correct takes in a check that passed while the shim vouches.
func (e *rttEstimator) correct(took time.Duration) {
	e.remeasureInterval = doubled(e.remeasureInterval, 2*minRemeasureInterval, maxRemeasureInterval)
	if took = max(took, time.Nanosecond); !e.known() || 3*took < e.upperBound() {
		e.mean, e.deviation = took, took/2
	}
}

// upperBound is the longest that an answer is expected to take.
func (e *rttEstimator) upperBound() time.Duration { return e.mean + 4*e.deviation }

// usualBound is upperBound without the stalls. Distance and overload delay every answer, and an election only some.
func (e *rttEstimator) usualBound() time.Duration {
	return min(e.upperBound(), 3*min(e.recent[0], e.recent[1], e.recent[2]))
}

// checkDeadline is how long a member may take to pass a check. It follows the member's own RTT, within limits. It also
// follows the fastest member, so that a general overload ejects nobody, and the number of clients, which may all send
// their checks at once.
func (m *machine) checkDeadline(now time.Time, mem *member) time.Duration {
	own := min(max(mem.rtt.upperBound(), minCheckDeadline), maxCheckDeadline)
	bound := (*rttEstimator).upperBound
	if m.anyVoter(func(mem *member) bool { return mem.shim.present(now) }) {
		bound = (*rttEstimator).usualBound // Heartbeats would preserve the estimate of a stall.
	}
	return max(own, 2*m.fastest(bound), m.crowdInterval(now))
}

// checkTimeout lets a check outlive its deadline, since a late answer is still evidence. It grows while nobody
// passes a round, as the cause may be no more than a very slow network. Without calls, it is long from the start.
func (m *machine) checkTimeout(now time.Time, mem *member, deadline time.Duration) time.Duration {
	if m.useInterval(mem.use) > 0 {
		return max(deadline, maxCheckTimeout) // See reusesCheck.
	}
	return max(deadline, minCheckTimeout, min(now.Sub(m.quorum.lastCounted), maxCheckTimeout))
}

// clusterRTT is how long even the fastest member currently takes for a check. It is zero where there are shims, because
// the estimates of their members are not kept up to date.
func (m *machine) clusterRTT(now time.Time) time.Duration {
	if m.anyVoter(func(mem *member) bool { return mem.shim.present(now) }) {
		return 0
	}
	return m.fastest(func(e *rttEstimator) time.Duration { return min(e.mean, e.latest) })
}

// fastest returns the least latency among usable members, or zero. How fast a lost member was says nothing about those
// that now do its work.
func (m *machine) fastest(latency func(*rttEstimator) time.Duration) time.Duration {
	var least time.Duration
	for _, mem := range m.members {
		switch {
		case !mem.isUsable():
		case mem.rtt.isTimelyWithoutSamples():
			return 0
		case mem.rtt.known():
			least = min(cmp.Or(least, latency(&mem.rtt)), latency(&mem.rtt))
		}
	}
	return least
}
