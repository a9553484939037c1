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

// This file decides where a write goes, and whether it first waits for a quorum check.
//
// A write that is sent to a partitioned or frozen leader, directly or through a follower, gets no response. We cannot
// repeat it at the next leader, because nobody knows whether it was applied. So the application gets an error. The prober
// alone cannot prevent that: it takes about 250 ms to notice the loss of a leader, and much longer for an idle client,
// whose members it checks rarely.
//
// So every write passes the gate. Unless its member has just shown that it has a quorum, the write waits for a *check*,
// which is a linearizable read on the connection that the write would use. A working leader answers the check, even if it
// is slow, and the write follows. A lost leader does not answer. The write has then not been sent yet, and can safely go to
// the next leader. The gate only delays a write and never resends one, so this works for every kind of write.
//
// A check costs the write one round trip. A busy client rarely pays that, because the responses to its other calls show the
// quorum. The check is skipped where it would cost too much, see [gate.admit].
//
// checker.go makes the checks, and order.go keeps the waiting writes in order. testdata/gate.txt shows the rules with exact
// times.

const (
	// recentFor is how long a response counts as proof that its member has a quorum. [gate.isRecent] adds the latency of a
	// write to it.
	recentFor = 10 * time.Millisecond
	// cheapCheck is the longest round trip that a write pays for a check while the prober checks the member often and finds
	// it healthy.
	cheapCheck = 20 * time.Millisecond
	// tripsToWait is how many round trips must fit into the timeout of a write for it to wait for a check: one for the
	// check, one for the write, and one to spare.
	tripsToWait = 3
	// slowCommit is what we assume that the disk adds to the round trip of a write, until a latency has been measured.
	slowCommit = 30 * time.Millisecond
	// leaderWait is how long a leader that is in doubt stays the only member for writes, see [leaderInDoubt]. It is etcd's
	// default election timeout, so the followers do not replace a lost leader sooner. A leader that has closed its
	// connections may be handing over, and etcd drops the writes that followers forward meanwhile. A write that has no time
	// for a check does not wait, see [planGate].
	leaderWait = time.Second
	// checkSharedFor is how long new writes share a check that is in flight. After that they start another, because a
	// member holds on to a read that it has accepted, even if it finds out a moment later that it has no leader. Only a new
	// check gets the error "no leader".
	checkSharedFor = time.Second
	// refusalPause is the pause after a member has refused a check, before it gets the next one.
	refusalPause = 50 * time.Millisecond
)

// gate decides where a write goes, and when. The policy plans a new one in each step, and never changes it.
type gate struct {
	members []candidate // The members that may get writes. They take turns. While there is none, writes wait.
	racing  bool        // The members do not take turns. All are checked, and the first to pass gets the write.
	leaders []candidate // The connected endpoints of the leader, in whatever state.
	best    *candidate  // It gets a write that has no time for a check. It is nil if no member is connected.

	doubted    time.Time     // Since when the leader has been in doubt, or zero. See leaderInDoubt.
	resting    bool          // The prober checks the member for writes so rarely that it would not have noticed its loss.
	lastResort bool          // No member passes the prober's checks, so there is no better one to wait for.
	unprobed   bool          // The client has only one connection, and so no prober that could end a wait.
	checkTime  time.Duration // How long the leader takes for the prober's checks, or else the fastest member, or zero.
}

// planGate chooses the members that may get writes. It prefers the leader, because a follower that is cut off forwards its
// pending writes when the partition heals, and they then overwrite newer data. The cases are, in this order:
//
//  1. A new client waits for the prober's first round, see [awaitsFirstRound].
//  2. A leader that is in doubt stays the only member for leaderWait, and gets a write only after passing a check.
//  3. If no member passes the prober's checks after that time, all are checked, and the first to pass gets the write.
//  4. A leader that has the best rank gets the writes. This is the normal case.
//  5. Otherwise the members with the best rank take turns.
//
// A write that has no time for a check (see [gate.admit]) waits in none of these cases. It goes at once to a member with
// the best rank. While the leader is suspect, that is a follower, unless the leader commits slowly or has just shown a
// quorum.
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

// awaitsFirstRound reports whether the first writes of a client still wait for the prober's first round, which they do for
// at most startupWait. The gate's own check is not enough then, because a member of another cluster would pass it too.
// Members that get no calls anyway are not waited for. A distant client can need the whole wait.
func awaitsFirstRound(r *routes, expiry *schedule.Schedule) bool {
	isUnjudged := func(c candidate) bool { return c.health.State != prober.Healthy }
	return slices.ContainsFunc(r.calls, isUnjudged) && expiry.WakeIfPending(r.snapshot.Lost.Add(startupWait))
}

// leaderInDoubt returns since when the leader has been in doubt, or zero, and for how long from then the writes stay with
// it. The leader is *in doubt* if it is suspect, if the client has no connection to it, or if no member passes the prober's
// checks.
//
// The ejection or exclusion of a leader is no reason for doubt, because the other members have then shown that they have a
// quorum.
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

// isJudgedLeader reports whether the leader can be checked, and the prober has given it a state. Before the first round,
// the leader may have been named only by one member, which could belong to another cluster.
func isJudgedLeader(c candidate) bool { return c.mayHaveQuorum() && c.health.State != prober.Unknown }

// leaderFirst lists the members to check while none passes the prober's checks: the last known leader, and then the others
// with the best rank. The prober ejects and readmits nobody without a quorum, so a leader that it shows as failing may have
// recovered, and is checked too.
func leaderFirst(all []candidate) []candidate {
	first := func(c candidate) bool { return leads(c) && c.mayHaveQuorum() }
	return slices.Concat(filter(all, first), filter(bestRanked(all), func(c candidate) bool { return !first(c) }))
}

// pendingWrite is a write at the gate.
type pendingWrite struct {
	inflight.Arrival
	timeout time.Duration // The time that it had until its deadline when it began, or zero without a deadline.
}

// canAfford reports whether the timeout of the write has room for tripsToWait round trips. A precaution must not be what
// makes a write miss its deadline.
//
// It looks at the whole timeout, and not at what is left of it. Otherwise a write that has waited in vain would be sent at
// the last moment, and probably be applied after its caller has given up.
func (w pendingWrite) canAfford(roundTrip time.Duration) bool {
	return w.timeout == 0 || w.timeout >= tripsToWait*roundTrip
}

// admit returns the member that gets the write now, or else the members whose check the write waits for. If it returns
// neither, the write waits for the policy's next step. A write goes without a check in four cases:
//
//   - The leader commits slowly, see [slowLeader].
//   - The member has just shown a quorum, see [gate.isRecent]. This is also what admits the write after its check.
//   - A check would cost too much, and the leader is not in doubt, see [gate.reliesOnProber].
//   - The timeout of the write is shorter than three round trips. This holds even while the leader is in doubt.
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

// isRecent reports whether the member has just shown a quorum, by answering a write, a check or a linearizable read of one
// key. While the leader is in doubt, only a response from after the start of that doubt counts.
//
// The response may be as old as recentFor plus the latency of the member's last write. A disk commits in batches, so even a
// busy client gets responses only that often. The latency counts up to 100 ms, and once for each member that takes turns.
// The age is measured at the arrival of the write, so one passed check is enough however long the write waits afterwards.
func (g *gate) isRecent(e inflight.Evidence, w pendingWrite) bool {
	maxAge := recentFor + time.Duration(g.turns())*min(e.Latency, inflight.SlowWrite)
	return w.At.Sub(e.Shown) < maxAge && !e.Shown.Before(g.doubted)
}

// turns returns how many members take turns with the writes. Members that race take none. If they counted, a response that
// was too old when a write began to wait would become recent during that wait, and the write would go to the lost leader.
func (g *gate) turns() int {
	if g.racing {
		return 1
	}
	return len(g.members)
}

// reliesOnProber reports whether the write goes without a check, and so is protected only by the prober. That is never so
// while [gate.isInDoubt] holds. Otherwise it is so in three cases:
//
//   - The client has only one connection, so the write has nowhere else to go.
//   - The timeout of the write is less than three times the expected latency of a write.
//   - A check is not cheap, and the prober checks the member often and finds it healthy. If the prober is resting or has
//     not judged the member yet, it knows nothing current, and even an expensive check is made.
func (g *gate) reliesOnProber(m *candidate, e inflight.Evidence, w pendingWrite) bool {
	if g.isInDoubt(m, w) {
		return false
	}
	isWorthwhile := g.isCheap(m, e) || g.resting || !m.hasQuorum()
	return g.unprobed || !isWorthwhile || !w.canAfford(g.writeTime(m, e))
}

// isInDoubt reports whether the leader is in doubt, and the prober has not found the member healthy while the write was waiting.
// It does that for a new client of a distant cluster, whose first rounds all miss their deadline.
func (g *gate) isInDoubt(m *candidate, w pendingWrite) bool {
	hasJustPassed := m.health.State == prober.Healthy && m.health.Since.After(schedule.Later(g.doubted, w.At))
	return !g.doubted.IsZero() && !hasJustPassed
}

// isCheap reports whether a check would add little latency: the round trip is at most cheapCheck, and the member's last
// write took less than 100 ms. If that write was faster than the round trip, it counts instead, because the round trip may
// have been measured during an overload.
func (g *gate) isCheap(m *candidate, e inflight.Evidence) bool {
	trip := g.roundTrip(m)
	return min(trip, cmp.Or(e.Latency, trip)) <= cheapCheck && e.Latency < inflight.SlowWrite
}

// savesCheck reports whether a write like this one would skip its check even if the member had not just shown a quorum.
// Such writes rely on the prober, which then has to check their member often.
func (g *gate) savesCheck(m *candidate, w pendingWrite) bool {
	e := m.conn.Quorum.Evidence()
	return !g.isCheap(m, e) || !w.canAfford(g.writeTime(m, e))
}

// writeTime is how long a write at the member is expected to take. That is the latency in its [inflight.Evidence], but at
// least a round trip. Before there is one, it is a round trip plus slowCommit.
func (g *gate) writeTime(m *candidate, e inflight.Evidence) time.Duration {
	trip := g.roundTrip(m)
	return max(trip, cmp.Or(e.Latency, trip+slowCommit))
}

// isHurried reports whether a write has less than twice its expected latency left. It then does not wait for the caller's
// earlier writes, see [writeOrder.release].
func (g *gate) isHurried(now time.Time, m *candidate, w pendingWrite) bool {
	return w.timeout > 0 && w.timeout-now.Sub(w.At) < (tripsToWait-1)*g.writeTime(m, m.conn.Quorum.Evidence())
}

// roundTrip is how long a check is expected to take. Until the prober has measured that, it is twice the duration of the
// connection's handshake. A handshake can take only half a round trip, because the member sends its first frame without
// being asked.
func (g *gate) roundTrip(at *candidate) time.Duration { return cmp.Or(g.checkTime, 2*at.distance) }

// refusal returns the error with which etcd would have ended a waiting write by now, or nil if the write keeps waiting. r
// is the latest refusal of a check by the first member that the write waits for. There is no error unless that refusal came
// after the arrival of the write, or less than refusalPause before it.
//
// A write that requires a leader then gets "no leader" if no member passes the prober's checks, or else after leaderWait. A
// write without a deadline gets etcd's timeout error once it has waited for 6 s. Any other write waits until its deadline.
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
