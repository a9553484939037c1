package route

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// firstSilence is how long a read must have made no progress before it leaves its suspect member.
	// It is the shortest deadline of a check, so it has usually passed by then.
	firstSilence = 100 * time.Millisecond
	// repeatSilence is added for each repetition, so that a read which itself stalls its member
	// completes in the end.
	repeatSilence = time.Second
	// maxDiscardedTransfer is the age up to which a read is repeated although the bytes that arrive may be its own. It is
	// enough for an election and an ejection.
	maxDiscardedTransfer = 3 * time.Second
	// leaderNewsDelay is how much later than this client a member may learn of a new leader.
	leaderNewsDelay = 200 * time.Millisecond
	// forwardTimeout is when a login or a TimeToLive counts as unanswered after a leader change.
	forwardTimeout = 500 * time.Millisecond
	// A member that is being left is looked at again after an eighth of the time since its state
	// changed, within these bounds. Calls do not wake the loop when they end.
	minPoll, maxPoll = 50 * time.Millisecond, time.Second
)

// verdict is what happens to the calls in flight on one connection. It follows from the state that the prober gives the
// member (finding.Verdict), and from whether a better member is connected.
type verdict int

const (
	keep      verdict = iota
	moveReads         // the member is suspect: reads are repeated elsewhere, and watch streams may open a replacement
	bypass            // its connection has stalled: what can move unnoticed does so at once, and the rest stays
	vacate            // it should be left, but may still answer: what can move does, and the rest finishes
	abandon           // it is vacated, and has been out of reach for etcd's request timeout
	retire            // it is no longer an endpoint, so it is vacated and its state is unknown
	eject             // it has failed
)

// judge returns the verdict on the calls at c. They leave because of their member's state only if a member with a better
// [rank] is connected and known to have a quorum. The verdict is then moveReads for a suspect member, vacate for a draining
// one or a fallback, and eject for one that is unhealthy or otherwise excluded. Without a better member, [judgeConnection]
// decides.
//
// A verdict leaves the connection open, as a new one may be impossible. [situation.stuckAt] says which calls it ends, and when.
func judge(c candidate, all []candidate, wake *schedule.Schedule) verdict {
	better := func(o candidate) bool { return o.hasQuorum() && o.rank() < c.memberRank() }
	switch {
	case !slices.ContainsFunc(all, better):
		return judgeConnection(c, all, wake)
	case c.health.State == prober.Suspect:
		return moveReads
	case c.memberRank() < rankFailing:
		return vacate
	}
	return eject
}

// judgeConnection applies when no member with a better state is known to have a quorum. It still moves the reads and
// streams off a connection that answers no ping, if another connection does answer. The client may be cut off from the
// others together with one member.
//
// The silent connection may only be slower to recover from a stall, so it keeps its writes until their deadline. Without a
// quorum, a write that has no deadline ends after etcd's request timeout of 7 s. A connection that has only just
// stalled also keeps the streams that cannot move by themselves.
func judgeConnection(c candidate, all []candidate, wake *schedule.Schedule) verdict {
	i := slices.IndexFunc(all, func(o candidate) bool { return !o.answered.IsZero() && o.rank() < c.rank() })
	isLost := c.unresponsive && i >= 0
	switch {
	case !isLost && c.stalled:
		return bypass
	case !isLost:
		return keep
	case all[i].hasQuorum() || wake.WakeIfPending(schedule.Later(all[i].answered, c.silent).Add(rpc.RequestTimeout)):
		return vacate
	}
	return abandon
}

// advice is what the verdict means for the streams that move themselves.
func (v verdict) advice() inflight.Advice {
	return [...]inflight.Advice{keep: inflight.Stay, moveReads: inflight.Hedge, bypass: inflight.Leave, vacate: inflight.Leave, abandon: inflight.Leave, retire: inflight.Ejected, eject: inflight.Ejected}[v]
}

// ejection is what to do about one member's traffic.
type ejection struct {
	stuck    []*inflight.Call // end these because of the member's state
	orphaned []*inflight.Call // end these because they wait for a previous leader
	silent   []*inflight.Call // end these downloads because their member is lost
	next     time.Time
}

// planEjection ends a call only if ending it helps. The connection stays, because it may not be had again.
func planEjection(now time.Time, v verdict, at candidate, t inflight.Traffic, l leadership) ejection {
	var e ejection
	wake := schedule.New(now)
	due := func(deadline time.Time, applies bool) bool { return applies && !wake.WakeIfPending(deadline) }
	s := newSituation(now, v, at, t, l)
	for _, c := range t.Calls {
		switch {
		case c.Mover != nil: // This stream moves itself on the advice that Loop.apply gives it, and is never ended.
		case due(s.stuckAt(c)):
			e.stuck = append(e.stuck, c.Call)
		case due(s.orphanedAt(c)):
			e.orphaned = append(e.orphaned, c.Call)
		case due(s.silentAt(c)):
			e.silent = append(e.silent, c.Call)
		}
	}
	if v >= vacate && len(t.Calls) > 0 {
		wake.WakeIfPending(now.Add(min(max(now.Sub(at.health.Since)/8, minPoll), maxPoll)))
	}
	e.next = wake.Next
	return e
}

// situation is what all calls on a member have in common. Its rules return when to end a call,
// or false for never. The zero time means at once.
type situation struct {
	now          time.Time
	verdict      verdict
	health       prober.Member
	isSilent     bool // the connection answers no ping
	leadership   leadership
	lastBulk     time.Time
	lastReceived time.Time // when the connection last received a byte
	pace         inflight.Pace
	oldestRead   time.Time     // when it began
	ranges       int           // how many reads of ranges are in flight
	downloading  bool          // a download accounts for the bytes that arrive
	upload       time.Duration // see uploadTime
}

func newSituation(now time.Time, v verdict, at candidate, t inflight.Traffic, l leadership) situation {
	s := situation{
		now: now, oldestRead: now,
		verdict: v, health: at.health, isSilent: at.isSilent(), leadership: l,
		lastBulk: t.LastBulk, lastReceived: t.LastReceived, pace: t.Pace, upload: uploadTime(t.Calls),
	}
	for _, c := range t.Calls {
		s.downloading = s.downloading || c.IsDownloading
		if c.Kind == rpc.Read {
			s.oldestRead = schedule.Earlier(s.oldestRead, c.Started)
		}
		if c.Ranged {
			s.ranges++
		}
	}
	return s
}

// stuckAt returns when to end a call because of the verdict on its member:
//
//   - A watch stream that cannot move by itself ends as soon as the member is ejected or drains. Its caller resumes it.
//   - A read, a login and a download without a response are repeated elsewhere, see [situation.repeatAt]. A member
//     that is only busy keeps its reads, see [busyUntil].
//   - A write at an ejected member or a removed endpoint ends when giving it up is safe, see writes.go. At a draining
//     member it may finish.
//   - A download that is under way and a job such as Defragment stay, because they cannot be resumed. But see
//     [situation.silentAt].
//   - Any other call ends abandonAfter after the ejection, and the application has to start it again. It may change
//     something, as MoveLeader does, so it gets at least as long as a write.
//
// A leader that is only slow keeps the calls that cannot be repeated, see slow.go.
func (s situation) stuckAt(c inflight.CallState) (time.Time, bool) {
	switch {
	case s.verdict == keep, s.health.State == StateFallback:
		// Nothing is wrong with a shared endpoint, so only what the application cannot notice moves.
		return time.Time{}, false
	case c.Reopenable(): // A stream without a Mover, such as a raw watch stream. Its caller opens another.
		return time.Time{}, s.verdict >= vacate
	case c.Repeatable(), c.Kind == rpc.Download && !c.IsDownloading:
		at, applies := s.repeatAt(c)
		if missesChecks(s.health) {
			at = schedule.Later(at, busyUntil(s.pace, c.Request))
		}
		return at, applies
	case s.verdict == abandon && c.Mutates():
		return earliestEnd(c, s.upload), c.Timeout == 0
	case s.verdict == retire && c.Kind == rpc.Write:
		return earliestEnd(c, s.upload), true
	case s.verdict != eject, leaderIsOnlySlow(s.health):
		return time.Time{}, false
	case c.Kind == rpc.Job, c.IsDownloading:
		// They cannot be resumed, and most need no quorum. They end with the connection to a dead member.
		return time.Time{}, false
	case c.Kind == rpc.Write:
		return s.abandonWriteAt(c), true
	}
	return schedule.Later(s.health.Since.Add(abandonAfter), earliestEnd(c, s.upload)), true
}

// repeatAt returns when to move a read, a login or a download that has had no response. The times count from the call's
// latest progress, see [situation.lastProgress].
//
//   - On a draining member, a removed endpoint or a connection that [judgeConnection] vacates, any such call moves after
//     abandonAfter, even if it has been repeated before.
//   - On an ejected member or a stalled connection, a call moves after firstSilence. One that has been repeated before needs
//     repeatSilence for each repetition instead.
//   - On a suspect member, only the first attempt of a cheap read moves, after firstSilence. See
//     [situation.isCostlyToRepeat].
func (s situation) repeatAt(c inflight.CallState) (time.Time, bool) {
	progress := s.lastProgress(c)
	stalledSince := schedule.Later(c.Started, progress)
	switch {
	case s.verdict >= vacate && s.verdict != eject:
		return stalledSince.Add(abandonAfter), true
	case c.Attempt > 0:
		return stalledSince.Add(time.Duration(c.Attempt) * repeatSilence), s.verdict != moveReads
	case s.verdict == moveReads && s.isCostlyToRepeat(c):
		// A burst of costly requests makes members suspect. Repeating it would overload the others.
		return time.Time{}, false
	}
	return progress.Add(firstSilence), true
}

// lastProgress returns the time of the latest sign that the member will complete a call.
//
// One sign is a completed call that has needed a quorum, which shows a member that is merely working through a backlog. The
// other is a large response that is arriving, and would have to start again elsewhere. A trickle of bytes or a download
// proves nothing, because a partitioned member goes on sending whatever needs no quorum.
func (s situation) lastProgress(c inflight.CallState) time.Time {
	if s.downloading || s.mayWaitBehindOlderRead(c) {
		return s.pace.LastServed
	}
	return schedule.Later(s.pace.LastServed, s.lastBulk)
}

// mayWaitBehindOlderRead reports whether the bytes that arrive are no reason for a call to stay. The socket does not show
// whose they are, and a partitioned member still finishes the responses that it has begun. If this guess is wrong, the call
// loses a short part of its transfer, and only once.
func (s situation) mayWaitBehindOlderRead(c inflight.CallState) bool {
	cameLater := c.Started.Sub(s.oldestRead) > firstSilence
	losesLittle := c.Attempt == 0 && s.now.Sub(c.Started) < maxDiscardedTransfer
	return cameLater && losesLittle && missesChecks(s.health)
}

// isCostlyToRepeat is false for a read of one key, and for a range read that is alone at its member.
func (s situation) isCostlyToRepeat(c inflight.CallState) bool {
	return c.Kind != rpc.Read || c.Ranged && s.ranges > 1
}

// orphanedAt ends what was sent or forwarded to a previous leader, and can be repeated. If that leader is lost, even a
// healthy member answers it only with a timeout.
//
// A write that is harmless if late ends abandonAfter after the leader change, or after the end of the outage if that is
// later. Each repetition of a login costs a bcrypt. So a login ends when it has had no response for forwardTimeout, and not
// before leaderNewsDelay after the change. So does a TimeToLive, which a follower forwards and never sends again.
func (s situation) orphanedAt(c inflight.CallState) (time.Time, bool) {
	l := s.leadership
	switch {
	case triesAnotherFollower(c, l):
		return c.Started.Add(repeatSilence), true
	case c.HarmlessIfLate:
		// While no member works, the silence says nothing about the write.
		return schedule.Later(l.changed, l.recovered).Add(abandonAfter + s.upload), c.Routed.Before(l.changed) && l.lost.IsZero()
	case c.Kind == rpc.Login, c.OfLease:
		return schedule.Later(l.mayHaveChanged.Add(leaderNewsDelay), c.Started.Add(forwardTimeout)), c.Routed.Before(l.mayHaveChanged)
	}
	return time.Time{}, false
}
