package route

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// A write to a lost leader, direct or forwarded, is never answered and cannot be repeated. The prober takes about
// 250 ms to miss a leader. So every write passes one gate, which asks whether its member has shown a quorum recently
// enough, and if not, whether its deadline can afford a check. testdata/gate.txt shows it with exact times.

const (
	// recentFor is how long an answer shows a quorum, on top of the latency of a write.
	recentFor = 10 * time.Millisecond
	// cheapCheck is the longest round trip that is worth a check while the prober has no doubt.
	cheapCheck = 20 * time.Millisecond
	// tripsToWait is how many round trips a write needs in order to wait: the check, its own, and one to spare.
	tripsToWait = 3
	// slowCommit is what a slow disk adds to the round trip of a write.
	slowCommit = 30 * time.Millisecond
	// leaderWait is how long a leader that is in doubt stays the only member for writes. It is etcd's default
	// election timeout.
	leaderWait = time.Second
	// checkSharedFor is how long a check stands for new writes. A member keeps a read that it has accepted, also when it
	// finds out a moment later that it has no leader.
	checkSharedFor = time.Second
	// refusalPause is the time between the checks of a member that refuses them.
	refusalPause = 50 * time.Millisecond
)

// gate decides where a write goes, and when. It is planned anew in each step.
type gate struct {
	members []candidate // may get writes, and take turns; while there is none, writes wait
	racing  bool        // they do not take turns, but the first that shows a quorum gets the write
	leaders []candidate // see routes
	best    *candidate  // gets a write that cannot afford to wait; nil without a connection

	doubted    time.Time     // since when the prober has doubted the members' quorum, or zero
	resting    bool          // the prober would not have noticed a loss
	lastResort bool          // no other member is expected to work
	unprobed   bool          // there is no other connection, and so no prober to end a wait
	checkTime  time.Duration // see prober.Snapshot
}

// planGate gives the writes to the leader, because a follower that is cut off delivers forwarded writes after the
// heal, over newer data.
func planGate(r *routes, expiry *schedule.Schedule) gate {
	s := r.snapshot
	g := gate{members: r.calls, leaders: r.leaders, resting: s.Resting, unprobed: len(r.all) == 1, checkTime: s.CheckTime}
	if len(r.calls) > 0 {
		g.best = &r.calls[max(r.leader, 0)]
	}
	switch doubted, wait := leaderInDoubt(s, r.all); {
	case s.Leader.ID == 0 && awaitsFirstRound(r, expiry):
		g.members = nil
	case s.Leader.ID != 0 && expiry.WakeIfPending(doubted.Add(wait)):
		g.members, g.doubted = filter(r.leaders, isJudgedLeader), doubted
	case leaderMayBeLost(s):
		g.members, g.doubted, g.racing, g.lastResort = leaderFirst(r.all), s.Lost, true, true
	case r.leader >= 0:
		g.members = r.calls[r.leader : r.leader+1]
	default:
		g.lastResort = !s.Lost.IsZero()
	}
	return g
}

// awaitsFirstRound keeps the first writes of a client from a member that passes a check, but is of another cluster.
// The round is not awaited for members that get no calls anyway.
func awaitsFirstRound(r *routes, expiry *schedule.Schedule) bool {
	isUnjudged := func(c candidate) bool { return c.health.State != prober.Healthy }
	return slices.ContainsFunc(r.calls, isUnjudged) && expiry.WakeIfPending(r.snapshot.Lost.Add(startupWait))
}

// leaderInDoubt returns when the leader missed a check or lost its connection, or when all members missed theirs, and
// for how long the writes then stay with it. A leader that the prober has given up is not in doubt, because the others
// have shown that they have a quorum.
func leaderInDoubt(s *prober.Snapshot, all []candidate) (since time.Time, wait time.Duration) {
	since, wait = s.Lost, leaderWait
	leaders := filter(all, leads) // One member can have several endpoints.
	if connected := bestRanked(leaders); len(connected) > 0 {
		leaders = connected
	}
	for _, c := range leaders {
		switch {
		case c.health.State == prober.Unhealthy, c.health.State == prober.Excluded:
		case c.health.State == prober.Suspect:
			since = schedule.Later(since, schedule.Later(c.health.Since, c.downSince))
		case !c.attempted && s.Lost.IsZero():
			return c.downSince, startupWait // The first connection through a load balancer can take many attempts.
		default:
			since = schedule.Later(since, c.downSince)
		}
	}
	return since, wait
}

// isJudgedLeader is false until the first round has confirmed the leader, which one member of another cluster can name.
func isJudgedLeader(c candidate) bool { return c.mayHaveQuorum() && c.health.State != prober.Unknown }

// leaderFirst lists the members to check while none passes the prober's checks: the last leader, then
// the best of the others. States stand still without a quorum, so a failing leader is checked too.
func leaderFirst(all []candidate) []candidate {
	first := func(c candidate) bool { return leads(c) && c.mayHaveQuorum() }
	return slices.Concat(filter(all, first), filter(bestRanked(all), func(c candidate) bool { return !first(c) }))
}

// pendingWrite is a write at the gate.
type pendingWrite struct {
	inflight.Arrival
	timeout time.Duration // zero without a deadline
}

// canAfford looks at the whole timeout, and not at what is left: a write that is sent at the last moment is likely to
// arrive late.
func (w pendingWrite) canAfford(roundTrip time.Duration) bool {
	return w.timeout == 0 || w.timeout >= tripsToWait*roundTrip
}

// admit returns the member that gets the write now, or else those whose check it waits for.
func (g *gate) admit(now time.Time, w pendingWrite) (to *candidate, toCheck []candidate) {
	if slow := slowLeader(now, g.leaders); slow != nil {
		return slow, nil
	}
	toCheck = g.members
	if !g.racing && len(toCheck) > 0 {
		toCheck = toCheck[w.Turn%uint32(len(toCheck)):][:1]
	}
	for i := range toCheck {
		m := &toCheck[i]
		if e := m.conn.Quorum.Evidence(); g.isRecent(e, w) || g.reliesOnProber(m, e, w) {
			return m, nil
		}
	}
	if !w.canAfford(g.roundTrip(g.best)) {
		return g.best, nil
	}
	return nil, toCheck
}

// isRecent counts the age from the arrival of the write, so that one check is enough for it. A disk answers in batches,
// and so a busy client hears from a member about once in the latency of a write, or once in each of its turns.
func (g *gate) isRecent(e inflight.Evidence, w pendingWrite) bool {
	maxAge := recentFor + time.Duration(len(g.members))*min(e.Latency, inflight.SlowWrite)
	return w.At.Sub(e.Shown) < maxAge && !e.Shown.Before(g.doubted)
}

// reliesOnProber reports whether the prober's word has to do, because a check would cost too much. It has none to give
// while it doubts or has not judged the member, and only an old one while it rests.
func (g *gate) reliesOnProber(m *candidate, e inflight.Evidence, w pendingWrite) bool {
	if !g.doubted.IsZero() {
		return false
	}
	isWorthwhile := g.isCheap(m, e) || g.resting || !m.hasQuorum()
	return g.unprobed || !isWorthwhile || !w.canAfford(g.writeTime(m, e))
}

// isCheap reports whether a check is worth its time while the prober has no doubt. It takes no longer than a write, which
// corrects a round trip that was measured in an overload.
func (g *gate) isCheap(m *candidate, e inflight.Evidence) bool {
	trip := g.roundTrip(m)
	return min(trip, cmp.Or(e.Latency, trip)) <= cheapCheck && e.Latency < inflight.SlowWrite
}

// savesCheck reports whether a write like this one would go without a check after a pause. The prober then has to keep
// checking its member.
func (g *gate) savesCheck(m *candidate, w pendingWrite) bool {
	e := m.conn.Quorum.Evidence()
	return !g.isCheap(m, e) || !w.canAfford(g.writeTime(m, e))
}

// writeTime is how long a write is expected to take. Until one has been answered, that allows for a slow disk.
func (g *gate) writeTime(m *candidate, e inflight.Evidence) time.Duration {
	trip := g.roundTrip(m)
	return max(trip, cmp.Or(e.Latency, trip+slowCommit))
}

// isHurried reports whether a write has no time left to wait for its turn.
func (g *gate) isHurried(now time.Time, m *candidate, w pendingWrite) bool {
	return w.timeout > 0 && w.timeout-now.Sub(w.At) < (tripsToWait-1)*g.writeTime(m, m.conn.Quorum.Evidence())
}

// roundTrip is how long a check takes. A handshake can take half of that, because the member speaks first.
func (g *gate) roundTrip(at *candidate) time.Duration { return cmp.Or(g.checkTime, 2*at.distance) }

// refusal returns the error with which etcd would have ended a waiting write by now, given the latest refusal of a
// check by the first of its members. Any other write waits until its deadline.
func (g *gate) refusal(now time.Time, w pendingWrite, r inflight.Refusal) error {
	switch waited := now.Sub(w.At); {
	case w.At.Sub(r.At) >= refusalPause:
	case rpc.IsNoLeader(r.Err) && (g.lastResort || waited >= leaderWait):
		return r.Err
	case w.timeout == 0 && waited >= rpc.RequestTimeout-checkSharedFor:
		return rpctypes.ErrGRPCTimeout
	}
	return nil
}
