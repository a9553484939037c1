package evidence

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// A miss counts only if another member passes the same round. So when a check is late or fails, the members that the
// round has spared join it as witnesses. They have less time than usual, so they can pass that round but not miss it.

// minWitnessTime is the least time that a witness has for its answer.
const minWitnessTime = timing.Deadline / 2

// lateAfter is when a check has taken longer than those of its member usually do.
func lateAfter(mem *member, deadline time.Duration) time.Duration {
	return min(max(mem.rtt.upperBound()+mem.rtt.mean/2, timing.Late), deadline)
}

// witnessesDue returns when the round that is under way needs witnesses, or false if it has one or can get none.
func (c *Collector) witnessesDue(cluster finding.Cluster) (at time.Time, needed bool) {
	r := c.round
	if r == nil || !r.ownEnd.IsZero() {
		return time.Time{}, false
	}
	anySpared := false
	for i, t := range r.turns {
		switch found := cluster.Members[i]; {
		case !mayWitness(found):
		case t.passed || t.vouched:
			return time.Time{}, false
		case t.spared:
			anySpared = true
		case t.covered:
		case t.deadline.IsZero(): // Its check has failed, or its shim has ceased to vouch.
			at, needed = r.started, true
		case !needed || t.lateAt.Before(at):
			at, needed = t.lateAt, true
		}
	}
	return at, needed && anySpared
}

func mayWitness(found finding.Member) bool { return found.Votes && found.State != finding.Unhealthy }

// CallWitnesses returns checks for the voting members that the round has spared, except ejected ones. They are due when a
// check has failed or is late ([lateAfter]), or a shim has ceased to vouch, and no member has passed the round yet. These
// witnesses get at least minWitnessTime for their answer.
func (c *Collector) CallWitnesses(now time.Time, cluster finding.Cluster) (checks []Check) {
	if at, needed := c.witnessesDue(cluster); !needed || now.Before(at) || c.awaitsCatchUp(now, cluster) {
		return nil
	}
	r := c.round
	r.ownEnd = r.end()
	// A member that is late gets as long as the witnesses, or a stall of all would count against it alone.
	deadline := now.Add(max(minWitnessTime, 2*c.fastest(cluster, (*rttEstimator).upperBound)))
	if r.ownEnd.After(deadline) {
		deadline = r.ownEnd
	}
	for i := range r.turns {
		mem, t := &c.members[i], &r.turns[i]
		joins := t.spared && mayWitness(cluster.Members[i])
		if joins || !t.deadline.IsZero() {
			t.deadline = deadline
		}
		if joins && !c.reusesCheck(now, mem) {
			mem.checks.lastSent, t.lateAt = now, now.Add(lateAfter(mem, deadline.Sub(now)))
			checks = append(checks, Check{Member: i, Cause: Routine, Timeout: c.checkTimeout(now, mem, deadline.Sub(now))})
		}
	}
	return checks
}

// onTimelyWitness takes back the time that the round has added for its witnesses, because there is no stall of all
// members. That is not so clear if they were called after the round's own end, as after a pause of this process.
func (r *round) onTimelyWitness(now, called time.Time) {
	if called.After(r.ownEnd) {
		return
	}
	for i := range r.turns {
		if t := &r.turns[i]; !t.deadline.IsZero() {
			if t.deadline = r.ownEnd; now.After(r.ownEnd) {
				t.deadline = now
			}
		}
	}
}
