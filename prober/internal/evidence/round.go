package evidence

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
)

// round is a [finding.Round] that is under way.
type round struct {
	started time.Time
	turns   []turn
	// ownEnd is when it would have ended without witnesses. It is zero until they are called, see [Collector.CallWitnesses].
	ownEnd time.Time
}

// turn is one member's part in a round.
type turn struct {
	deadline time.Time // Until when the round waits for its answer. Zero if it does not.
	lateAt   time.Time // When that answer counts as late.
	passed   bool      // With a timely check.
	vouched  bool      // With a heartbeat from before the round.
	covered  bool      // It passes with an earlier round's check, which speaks against no other member.
	spared   bool      // See isSpared.
	lapsed   bool      // Its shim has ceased to vouch since its latest check.
}

func (t turn) passes() bool { return t.passed || t.vouched || t.covered }

// end is when the last deadline expires.
func (r *round) end() time.Time {
	end := r.started
	for _, t := range r.turns {
		if t.deadline.After(end) {
			end = t.deadline
		}
	}
	return end
}

// InRound reports whether a round is under way.
func (c *Collector) InRound() bool { return c.round != nil }

// HasShownQuorum reports whether a member has passed a check, in time or not, and has missed no round since. A heartbeat that
// counts in the current round does as well.
func (c *Collector) HasShownQuorum(i int) bool {
	return !c.members[i].checks.lastSuccess.IsZero() || c.round != nil && c.round.turns[i].vouched
}

// StartRound starts a round if one is due, and returns the checks to send.
func (c *Collector) StartRound(now time.Time, cluster finding.Cluster) (checks []Check, started bool) {
	if !c.roundIsDue(now, cluster) {
		return nil, false
	}
	c.round = &round{started: now, turns: make([]turn, len(c.members))}
	c.schedule.lastStart = now
	for i := range c.members {
		if check := c.startTurn(now, cluster, i); check.Cause != NoCheck {
			c.members[i].checks.lastSent = now
			checks = append(checks, check)
		}
	}
	c.schedule.urgent, c.schedule.sparesNone = false, false
	return checks, true
}

// startTurn sets what the round waits for from one member, and returns its check.
func (c *Collector) startTurn(now time.Time, cluster finding.Cluster, i int) Check {
	mem, t := &c.members[i], &c.round.turns[i]
	t.vouched, t.lapsed = mem.shim.vouches(now), mem.shim.lapsedSince(now, mem.checks.lastSent)
	if !t.vouched && !t.lapsed && c.isSpared(now, cluster, i) {
		t.spared, t.covered = true, !mem.checks.lastSuccess.IsZero()
		return Check{}
	}
	cause, deadline := c.planCheck(now, cluster, i, *t), c.checkDeadline(now, cluster, mem)
	if cause == Routine {
		t.deadline, t.lateAt = now.Add(deadline), now.Add(lateAfter(mem, deadline))
		if c.reusesCheck(now, mem) {
			return Check{}
		}
	}
	return Check{Member: i, Cause: cause, Timeout: c.checkTimeout(now, mem, deadline)}
}

// recordInRound takes in the end of a check, and reports whether the member has passed the round with it. Only the
// member's newest check counts: an older one says nothing about this moment.
func (c *Collector) recordInRound(now time.Time, cluster finding.Cluster, i int, sent time.Time, err error) bool {
	if c.round == nil {
		return false
	}
	mem, t := &c.members[i], &c.round.turns[i]
	if !t.deadline.IsZero() && t.deadline.Before(now) && c.awaitsCatchUp(now, cluster) {
		t.deadline = now // The answer may have been waiting unread.
	}
	if !sent.Equal(mem.checks.lastSent) {
		return false
	}
	deadline := t.deadline
	t.deadline = time.Time{}
	switch {
	case err != nil || now.After(deadline):
		return false
	case c.reusesCheck(now, mem) && now.Sub(sent) > c.checkDeadline(now, cluster, mem):
		t.covered = true
		return false
	}
	if t.spared && now.Before(t.lateAt) {
		c.round.onTimelyWitness(now, sent)
	}
	t.passed, t.spared = true, false
	return true
}

// EndRound ends the round if it is over. The caller draws its conclusions, and then calls [Collector.PlanNextRound].
func (c *Collector) EndRound(now time.Time, cluster finding.Cluster) (ended finding.Round, isOver bool) {
	r := c.round
	if r == nil || now.Before(r.end()) || c.awaitsCatchUp(now, cluster) {
		return finding.Round{}, false
	}
	c.round, ended.Started = nil, r.started
	passes := func(i int) bool { return r.turns[i].passes() || c.members[i].shim.vouches(now) }
	c.doubtsHeartbeats = c.isInCrowd(now) && cluster.MostVoters(func(i int) bool { return !passes(i) })
	for i, t := range r.turns {
		mem := &c.members[i]
		if !t.spared { // Otherwise the sample is from a stall, and the next check is to replace it.
			mem.rtt.commitSample()
		}
		if stillAwaited := !t.deadline.IsZero(); stillAwaited || t.lapsed {
			mem.checks.expire()
		}
		takenBack := !mem.shim.quorum && mem.shim.lapsedSince(now, r.started)
		ended.Results = append(ended.Results, finding.Result{
			Passed:        passes(i),
			Witness:       (t.passed || t.vouched && !c.doubtsHeartbeats) && !takenBack,
			Spared:        t.spared,
			EarlierMisses: earlierMisses(mem, t),
			CheckInterval: mem.demand.interval,
			PingDeadline:  c.pingDeadline(now, cluster, mem),
		})
	}
	return ended, true
}

// earlierMisses returns how many misses a member is taken to have had before its miss in this round. An overdue heartbeat
// thus counts as two misses in all, and a bad heartbeat as three.
func earlierMisses(mem *member, t turn) int {
	switch {
	case t.lapsed && !mem.shim.quorum:
		return 2 // A shim reports no quorum only after two of its own checks have missed their deadline.
	case t.lapsed:
		return 1
	}
	return 0
}

// PlanNextRound takes in the conclusions from the round that has ended.
func (c *Collector) PlanNextRound(now time.Time, cluster finding.Cluster, ended finding.Round, counted bool) {
	for i := range c.members {
		mem := &c.members[i]
		mem.demand.outdated = mem.demand.outdated && cluster.Members[i].State == finding.Healthy
	}
	if counted {
		c.schedule.lastCounted = ended.Started
	} else {
		c.schedule.lastUncounted = ended.Started
	}
	c.schedule.interval = c.nextInterval(now, cluster)
	c.schedule.allIsWell = allIsWell(cluster)
	c.schedule.anySpared = slices.ContainsFunc(ended.Results, func(r finding.Result) bool { return r.Spared })
	if !cluster.Quorum && c.schedule.anySpared {
		c.Hurry() // The members that were spared have to show whether it is an outage.
	}
}
