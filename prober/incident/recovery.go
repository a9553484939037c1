package incident

import "time"

const (
	// maxUnconfirmed is how long an incident stays open for lack of evidence that it is over.
	maxUnconfirmed = 5 * time.Minute
	// maxNextTimeout limits the wait for the timeout of a caller's next attempt.
	maxNextTimeout = 30 * time.Second
	// relapseTime is how long after a timeout the next can begin. A connection that has stalled is avoided for 9 s, and its
	// replacement can stall again.
	relapseTime = 10 * time.Second
)

// recovery keeps an incident open after failed calls whose cause the checks do not see, such as a full database. Passing
// checks and a few quiet seconds prove nothing then, because the application may only be between two attempts. It takes
// the success of a like call. The zero value waits for nothing.
type recovery struct {
	// These say when such a call last failed. Each is zero once a later one has succeeded. A growth is a write that adds
	// data. After the loss of a lease, any success will do: a client with one member has no checks that would show an outage.
	read, write, growth, lease time.Time
	// nextTimeout is when a call would fail that begins relapseTime after the latest failure, and waits as long.
	nextTimeout time.Time
}

// onLoss takes in a serious loss. metTrouble says whether the checks have shown a possible cause.
func (r *recovery) onLoss(now time.Time, e Event, metTrouble bool) {
	switch {
	case e.UnderAlarm:
		r.growth = now
		return
	case metTrouble:
		return
	case e.Kind == Lease:
		r.lease = now
	case e.Kind == Read:
		r.read = now
	case e.Kind == Write:
		r.write = now
	}
	r.awaitNextTimeout(now, e)
}

// awaitNextTimeout keeps the incident open until another attempt like the failed call would have timed out.
func (r *recovery) awaitNextTimeout(now time.Time, e Event) {
	if e.Took >= minDelay {
		r.nextTimeout = later(r.nextTimeout, now.Add(relapseTime+min(e.Took, maxNextTimeout)))
	}
}

func (r *recovery) onSuccess(now time.Time, s Success) {
	disprove := func(failed *time.Time) {
		if !now.Add(-s.Took).Before(*failed) {
			*failed = time.Time{}
		}
	}
	disprove(&r.lease)
	switch s.Kind {
	case Read:
		disprove(&r.read)
	case Write:
		disprove(&r.write)
	}
	if s.AddedData {
		disprove(&r.growth)
	}
}

// isUnderAlarm has no time limit, because an alarm stays until an operator disarms it.
func (r *recovery) isUnderAlarm() bool { return !r.growth.IsZero() }

func (r *recovery) lastFailure() time.Time { return later(r.read, later(r.write, r.lease)) }

func (r *recovery) awaitsSuccess(now time.Time) bool {
	return r.isUnderAlarm() || now.Sub(r.lastFailure()) < maxUnconfirmed
}

// completeAt returns when the incident may end if nothing else happens.
func (r *recovery) completeAt() time.Time {
	return later(r.lastFailure().Add(maxUnconfirmed), r.nextTimeout)
}
