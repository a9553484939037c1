package prober

import "time"

// State is the prober's verdict on a member.
type State string

const (
	// Unknown means that there is nothing to compare the member with: it is new, or no member has passed for seconds.
	Unknown State = "unknown"
	// Healthy means that the member passed the latest round that counted.
	Healthy State = "healthy"
	// Suspect means that it missed that round. It is healthy again after one pass.
	Suspect State = "suspect"
	// Unhealthy means that it has missed rounds that another member passed for longer than the stall tolerance.
	Unhealthy State = "unhealthy"
	// Excluded means that it should get no calls whatever its checks say: it is a learner, drains, is corrupt, was
	// removed, or belongs to another cluster.
	Excluded State = "excluded"
)

const (
	// The number of consecutive misses that eject a member is the stall tolerance in check deadlines, within these
	// bounds. With three instead of four, clients leave a healthy follower when a frozen leader resumes.
	minMissesToEject = 2
	maxMissesToEject = int(DefaultStallTolerance / minCheckDeadline)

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

// health is what the rounds have made of a member. Exclusion is kept apart from it, so its state is never Excluded.
type health struct {
	state        State
	since        time.Time // When the state began. For Unhealthy, that is the first of the misses.
	misses       int       // Consecutive misses in rounds that counted.
	ejected      time.Time
	readmitted   time.Time
	holdDown     time.Duration // How long an unhealthy member must pass before it is readmitted.
	passingSince time.Time     // When an unhealthy member began to pass, or zero.
}

// missWeight is how much a miss counts.
type missWeight int

const (
	missExcused missWeight = iota // It makes the member suspect, but misses do not add up.
	missPlain
	missRepeated // As a first miss it counts twice: a heartbeat, or a round that could not count, was missed before it.
	missReported // As a first miss it counts three times: the shim has waited for two checks.
)

func (h *health) reset(now time.Time) { *h = health{state: Unknown, since: now} }

// pass makes the member healthy once its hold-down is over, or at once if no other member is usable.
func (h *health) pass(now time.Time, othersUsable bool) {
	h.misses = 0
	if h.state == Unhealthy {
		if h.passingSince.IsZero() {
			h.passingSince = now
		}
		if othersUsable && now.Sub(h.passingSince) < h.holdDown {
			return
		}
		h.readmitted, h.passingSince = now, time.Time{}
	}
	h.become(Healthy, now)
}

func (h *health) miss(now time.Time, weight missWeight) {
	if h.misses = max(h.misses+1, int(weight)); weight == missExcused {
		h.misses = 1
	}
	h.passingSince = time.Time{}
	if h.state != Unhealthy {
		h.become(Suspect, now)
	}
}

func (h *health) eject(now time.Time) {
	h.state, h.ejected = Unhealthy, now
	if now.Sub(h.readmitted) <= relapseWindow {
		h.holdDown = doubled(h.holdDown, minHoldDown, maxHoldDown)
	} else {
		h.holdDown = 0
	}
}

func (h *health) become(s State, now time.Time) {
	if h.state != s {
		h.state, h.since = s, now
	}
}

// inHoldDown reports whether the member passes again, but not yet for long enough.
func (h *health) inHoldDown() bool { return !h.passingSince.IsZero() }

// ejectionPolicy decides when a suspect member becomes unhealthy.
type ejectionPolicy struct {
	tolerance        time.Duration
	lastEjection     time.Time
	cascadeTolerance time.Duration // For a member whose stall follows lastEjection.
}

// apply ejects a member that has missed enough rounds, over a long enough time.
func (p *ejectionPolicy) apply(now time.Time, h *health) {
	if h.state != Suspect || p.missesLeft(*h) > 0 || now.Sub(h.since) <= p.minSuspicion(*h) {
		return
	}
	if p.followsEjection(*h) {
		p.cascadeTolerance = doubled(p.cascadeTolerance, minCascadeTolerance, maxCascadeTolerance)
	} else {
		p.cascadeTolerance = 0
	}
	p.lastEjection = now
	h.eject(now)
}

func (p *ejectionPolicy) missesLeft(h health) int {
	return min(max(int(p.tolerance/minCheckDeadline), minMissesToEject), maxMissesToEject) - h.misses
}

// minSuspicion is how long a member stays suspect whatever its misses. Up to the default tolerance, they alone decide.
func (p *ejectionPolicy) minSuspicion(h health) time.Duration {
	tolerance := p.tolerance
	if p.followsEjection(h) {
		tolerance = max(tolerance, p.cascadeTolerance)
	}
	if tolerance <= DefaultStallTolerance {
		return 0
	}
	return tolerance - minCheckDeadline // It had stalled for that long when it became suspect.
}

func (p *ejectionPolicy) followsEjection(h health) bool {
	return h.since.After(p.lastEjection) && h.since.Sub(p.lastEjection) <= cascadeWindow
}

// doubled is the next step of an exponential series. The machine must be deterministic, so there is no jitter.
func doubled(d, least, most time.Duration) time.Duration { return min(max(2*d, least), most) }
