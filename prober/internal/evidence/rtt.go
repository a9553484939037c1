package evidence

import (
	"cmp"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// The bounds of the time between two checks that only correct a high estimate.
const minRemeasureInterval, maxRemeasureInterval = 4 * time.Second, time.Hour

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

// isSample reports whether an answer tells how long the member normally takes. A late answer does so only if the member or
// the whole cluster has become slower. One from a stall would lengthen the deadline, and the next loss would be found later
// than the first.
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
//
// An estimate that is missing or above 100 ms is measured again after minRemeasureInterval. That time doubles with each
// such check, up to maxRemeasureInterval, because the member may really be far away.
func (e *rttEstimator) needsRemeasuring(sinceCheck time.Duration) bool {
	doubtful := !e.known() || e.upperBound() > timing.Deadline
	return doubtful && sinceCheck >= max(e.remeasureInterval, minRemeasureInterval)
}

// correct takes in a check that passed while the shim vouches.
func (e *rttEstimator) correct(took time.Duration) {
	e.remeasureInterval = timing.Doubled(e.remeasureInterval, 2*minRemeasureInterval, maxRemeasureInterval)
	if took = max(took, time.Nanosecond); !e.known() || 3*took < e.upperBound() {
		e.mean, e.deviation = took, took/2
	}
}

// upperBound is the longest that an answer is expected to take.
func (e *rttEstimator) upperBound() time.Duration { return e.mean + 4*e.deviation }

// usualBound is upperBound without the stalls. Distance and overload delay every answer, and an election only some.
func (e *rttEstimator) usualBound() time.Duration {
	return min(e.upperBound(), 3*e.bestRecent())
}

// bestRecent is zero before the first answer.
func (e *rttEstimator) bestRecent() time.Duration { return min(e.recent[0], e.recent[1], e.recent[2]) }
