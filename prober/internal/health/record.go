package health

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

const (
	// The number of consecutive misses that eject a member is the stall tolerance in check deadlines, within these bounds.
	minMissesToEject = 2
	maxMissesToEject = int(timing.StallTolerance / timing.Deadline)

	// A member that is ejected within relapseWindow of its readmission must then pass for minHoldDown without a break,
	// and twice as long after each further relapse.
	relapseWindow = time.Minute
	minHoldDown   = time.Second
	maxHoldDown   = time.Minute

	// A member that becomes suspect within cascadeWindow of an ejection may be stalled by the work that moved to it.
	// After one such ejection, the next needs a stall of minCascadeTolerance, and each further one twice as long.
	cascadeWindow       = time.Second
	minCascadeTolerance = time.Second
	maxCascadeTolerance = 8 * time.Second
)

// record is what the rounds have made of a member.
type record struct {
	state        finding.State
	since        time.Time // When the state began. For Unhealthy, that is the first of the misses.
	misses       int       // Consecutive misses in rounds that counted.
	ejected      time.Time
	readmitted   time.Time
	holdDown     time.Duration // How long an unhealthy member must pass before it is readmitted.
	passingSince time.Time     // When an unhealthy member began to pass, or zero.
}

func (r *record) verdict() finding.Verdict {
	v := finding.Verdict{State: r.state, Since: r.since, Ejected: r.ejected}
	if !r.passingSince.IsZero() {
		v.HoldDown = r.holdDown
	}
	return v
}

func (r *record) reset(now time.Time) { *r = record{state: finding.Unknown, since: now} }

// pass makes the member healthy once its hold-down is over, or at once if no other member is usable.
func (r *record) pass(now time.Time, othersUsable bool) {
	r.misses = 0
	if r.state == finding.Unhealthy {
		if r.passingSince.IsZero() {
			r.passingSince = now
		}
		if othersUsable && now.Sub(r.passingSince) < r.holdDown {
			return
		}
		r.readmitted, r.passingSince = now, time.Time{}
	}
	r.become(finding.Healthy, now)
}

// miss makes the member suspect. Misses that are excused do not add up.
func (r *record) miss(now time.Time, earlierMisses int, excused bool) {
	if excused {
		r.misses = 1
	} else {
		r.misses = max(r.misses, earlierMisses) + 1
	}
	r.passingSince = time.Time{}
	if r.state != finding.Unhealthy {
		r.become(finding.Suspect, now)
	}
}

// eject makes the member unhealthy. An ejection within relapseWindow of the member's readmission is a relapse, and sets a
// hold-down: the time for which the member must pass without a break before it is readmitted. Calls then do not keep
// returning to a flapping member.
//
// The hold-down begins at minHoldDown, and doubles with each further relapse up to maxHoldDown. Any other ejection clears
// it. [record.pass] waives it if no other usable member has passed the round.
func (r *record) eject(now time.Time) {
	r.state, r.ejected = finding.Unhealthy, now
	if now.Sub(r.readmitted) <= relapseWindow {
		r.holdDown = timing.Doubled(r.holdDown, minHoldDown, maxHoldDown)
	} else {
		r.holdDown = 0
	}
}

func (r *record) become(s finding.State, now time.Time) {
	if r.state != s {
		r.state, r.since = s, now
	}
}

// ejectionPolicy decides when a suspect member becomes unhealthy.
type ejectionPolicy struct {
	tolerance        time.Duration
	lastEjection     time.Time
	cascadeTolerance time.Duration // For a member whose stall follows lastEjection.
}

// apply ejects a suspect member once it has missed enough rounds in a row ([ejectionPolicy.missesLeft]) and has been
// suspect for long enough ([ejectionPolicy.minSuspicion]). Its first miss has made it suspect, see [record.miss].
func (p *ejectionPolicy) apply(now time.Time, r *record) {
	if r.state != finding.Suspect || p.missesLeft(*r) > 0 || now.Sub(r.since) <= p.minSuspicion(*r) {
		return
	}
	if p.followsEjection(*r) {
		p.cascadeTolerance = timing.Doubled(p.cascadeTolerance, minCascadeTolerance, maxCascadeTolerance)
	} else {
		p.cascadeTolerance = 0
	}
	p.lastEjection = now
	r.eject(now)
}

// missesLeft returns how many more misses eject a member. The default stall tolerance of 400 ms takes four in a row, and a
// lower one takes fewer, but at least two.
func (p *ejectionPolicy) missesLeft(r record) int {
	return min(max(int(p.tolerance/timing.Deadline), minMissesToEject), maxMissesToEject) - r.misses
}

// minSuspicion is how long a member stays suspect however many rounds it misses. Up to the default stall tolerance
// ([timing.StallTolerance]) it is zero, and the misses alone decide. Above that, it is the tolerance less one
// [timing.Deadline]. A higher tolerance thus delays only the ejection: avoiding a suspect member costs nothing, while an
// ejection ends its writes.
func (p *ejectionPolicy) minSuspicion(r record) time.Duration {
	tolerance := p.tolerance
	if p.followsEjection(r) {
		tolerance = max(tolerance, p.cascadeTolerance)
	}
	if tolerance <= timing.StallTolerance {
		return 0
	}
	return tolerance - timing.Deadline // It had stalled for that long when it became suspect.
}

// followsEjection reports whether the member became suspect within cascadeWindow of the latest ejection. The work that has
// moved may then be what stalls it, and would never finish if it were moved on each time.
//
// Once such a member has been ejected too, the next one gets a stall tolerance of at least minCascadeTolerance. That
// doubles with each further ejection in the series, up to maxCascadeTolerance. See [ejectionPolicy.apply].
func (p *ejectionPolicy) followsEjection(r record) bool {
	return r.since.After(p.lastEjection) && r.since.Sub(p.lastEjection) <= cascadeWindow
}
