package incident

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// A *lapse* is a time in which no member passes a check within its deadline. That happens without a quorum, but also when
// the members are merely slow. The calls and checks that succeed late tell the two apart. They divide a lapse into gaps,
// and only a gap can be an outage:
//
//   - Any gap of maxSlowGap is one.
//   - The first gap of a lapse is one from minOutage on, if the leader changes or a member does not even answer a ping.
//   - Without those signs, one wait for a slow disk looks just like a short partition. The gap then stays undecided for a
//     few seconds. It is an outage unless [slowness] shows by then.

const (
	// minOutage is how long a lapse has to go on, after its first round, to be an incident. A single round is missed
	// whenever the cluster or this process is busy for a moment.
	minOutage = 500 * time.Millisecond
	// maxSlowGap is the longest wait that slowness explains. It also replaces minOutage before the first quorum, when
	// connecting and logging in can take seconds.
	maxSlowGap = 5 * time.Second
)

// quorum follows the lapses of a cluster. Its methods add what they find to a [changes].
type quorum struct {
	hasHeld bool      // A member has passed a round since the checks began.
	shown   time.Time // The cluster has had a quorum at this time or later, so no gap begins before it.

	lapse      *lapse // It is nil while some member passes.
	undecided  []gap
	lastOutage gap
	slowness   slowness
}

type lapse struct {
	began  time.Time
	longAt time.Time // From then on, it is an incident.
	isLong bool
	gap    gap // The current one.
	// hasResumed is set when its first gap has ended.
	hasResumed bool
}

// isInLongFirstGap reports whether nothing has succeeded for minOutage, nor since the lapse became an incident.
func (l *lapse) isInLongFirstGap(now time.Time) bool {
	return l.isLong && l.gap.noticed.Before(l.longAt) && now.Sub(l.gap.noticed) >= minOutage
}

// isLapsing reports whether no member passes its checks, unless that is only because the checks have just begun.
func (q *quorum) isLapsing() bool { return q.lapse != nil && (q.hasHeld || q.lapse.isLong) }

func (q *quorum) isInLongLapse() bool { return q.lapse != nil && q.lapse.isLong }

func (q *quorum) isInOutage() bool { return q.lapse != nil && q.lapse.gap.isOutage }

// noteShown takes in a time before which no later gap can have begun.
func (q *quorum) noteShown(t time.Time) { q.shown = later(q.shown, t) }

// observe takes in a view. leader describes the leader as it was known before.
func (q *quorum) observe(now time.Time, v View, leader string, found *changes) {
	if v.Lost.IsZero() {
		if q.lapse != nil {
			q.endGap(now, found)
		}
		q.lapse = nil
		q.hasHeld = true
		return
	}
	if q.lapse == nil {
		q.beginLapse(now, v.Lost, leader)
	}
	l := q.lapse
	for _, m := range v.Members {
		l.gap.notePing(now, v.nameOf(m), m)
	}
	if !l.isLong && !now.Before(l.longAt) {
		l.isLong = true
		found.serious = true
	}
	hasSilentMember := l.isInLongFirstGap(now) && l.gap.hasSilenceSince(now.Add(-timing.Ping))
	if hasSilentMember || now.Sub(l.gap.noticed) >= maxSlowGap {
		q.beginOutage(found)
	}
}

func (q *quorum) beginLapse(now, lost time.Time, leader string) {
	longAt := now.Add(maxSlowGap)
	if q.hasHeld {
		longAt = now.Add(minOutage)
	}
	q.lapse = &lapse{began: lost, longAt: longAt, gap: gap{began: later(lost, q.shown), noticed: now, leader: leader}}
}

// beginOutage makes an outage of the current gap.
func (q *quorum) beginOutage(found *changes) {
	q.decide(found)
	q.lapse.gap.isOutage = true
}

// onLeaderChange makes an outage of the gap in which the election has taken place.
func (q *quorum) onLeaderChange(now time.Time, found *changes) {
	if q.lapse != nil && q.lapse.isInLongFirstGap(now) {
		q.beginOutage(found)
	} else if len(q.undecided) > 0 {
		q.undecided[len(q.undecided)-1].isOutage = true
		q.decide(found)
	}
}

// onSuccess takes in a call or check that has needed a quorum. One from before the lapse may have had its quorum then.
func (q *quorum) onSuccess(now time.Time, s Success, found *changes) {
	began := now.Add(-s.Took)
	if q.lapse != nil && !began.Before(q.lapse.began) {
		q.endGap(now, found)
	}
	waitedForOutage := q.isInOutage() || began.Before(q.lastOutage.ended)
	if s.ShowsLatency && !waitedForOutage {
		q.slowness.onAnswer(now, s, found)
	}
	if q.slowness.lasts(now) { // The latest gap stays, because the news of an election can still arrive.
		q.undecided = q.undecided[max(len(q.undecided)-1, 0):]
	}
}

// endGap ends the current gap of the lapse, and begins the next.
func (q *quorum) endGap(now time.Time, found *changes) {
	l := q.lapse
	ended := l.gap
	ended.ended = now
	switch {
	case ended.isOutage:
		q.recordOutage(ended, found)
	case l.isInLongFirstGap(now):
		q.undecided = append(q.undecided, ended)
	case q.hasHeld && !l.hasResumed:
		found.briefGaps += ended.length(now)
	}
	l.hasResumed = true
	l.gap = gap{began: now, noticed: now, leader: ended.leader}
}

func (q *quorum) recordOutage(g gap, found *changes) {
	q.lastOutage = g
	found.outages = append(found.outages, g)
	q.slowness.skipTo(g.ended)
	q.slowness.series = series{}
}

// decisionAt returns when the undecided gaps are decided, or zero if there are none. Each further gap or slow answer
// postpones that, and so does a lapse, in which another may be under way.
func (q *quorum) decisionAt() time.Time {
	if len(q.undecided) == 0 {
		return time.Time{}
	}
	latestSign := q.undecided[len(q.undecided)-1].ended
	if q.slowness.lasts(latestSign) {
		return latestSign.Add(leaderNewsDelay)
	}
	limit := q.undecided[0].ended.Add(slownessMemory)
	if at := later(latestSign, q.slowness.series.ended).Add(settleTime); q.lapse == nil && at.Before(limit) {
		return at
	}
	return limit
}

// decide makes outages of the undecided gaps, unless slowness explains them.
func (q *quorum) decide(found *changes) {
	for _, g := range q.undecided {
		if g.isOutage || !q.slowness.lasts(g.began) {
			q.recordOutage(g, found)
		}
	}
	q.undecided = nil
}
