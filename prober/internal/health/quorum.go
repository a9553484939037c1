package health

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// minNetworkOutage is the shortest outage after which connections take a while to return.
const minNetworkOutage = time.Second

// quorumState says whether the cluster, as far as we can see it, has a quorum.
type quorumState struct {
	holds          bool
	hasHeld        bool // At some time since the checks began.
	lastSeen       time.Time
	lost, regained time.Time // The bounds of the latest outage that was longer than minNetworkOutage.
}

func (q *quorumState) seen(at time.Time) {
	if q.outage(at) > minNetworkOutage {
		q.lost, q.regained = q.lastSeen, at
	}
	q.holds, q.hasHeld, q.lastSeen = true, true, at
}

func (q quorumState) outage(now time.Time) time.Duration {
	if q.holds {
		return 0
	}
	return now.Sub(q.lastSeen)
}

// HasQuorum reports whether some member has shown a quorum.
func (j *Judge) HasQuorum() bool { return j.quorum.holds }

// Outage is how long there has been no quorum.
func (j *Judge) Outage(now time.Time) time.Duration { return j.quorum.outage(now) }

// Lost is when the outage began, or zero if there is none.
func (j *Judge) Lost() time.Time {
	if j.quorum.holds {
		return time.Time{}
	}
	return j.quorum.lastSeen
}

// SkipRest is for the start of a round after a time without checks, which is no part of an outage.
func (j *Judge) SkipRest(now time.Time) {
	if j.quorum.holds {
		j.quorum.lastSeen = now.Add(-min(now.Sub(j.quorum.lastSeen), timing.Round))
	}
}

// UpdateQuorum sees a quorum in a round that counts. Older evidence is enough only while no member has newly failed,
// because that could be the start of an election.
func (j *Judge) UpdateQuorum(round finding.Round, roles []finding.Role) {
	var anyPasses, anyNewlyFails bool
	for i, result := range round.Results {
		if roles[i].Votes {
			anyPasses = anyPasses || result.Passed
			anyNewlyFails = anyNewlyFails || !result.Passed && j.members[i].record.state != finding.Unhealthy
		}
	}
	counts := round.Counts(roles)
	j.quorum.holds = j.quorum.holds && counts
	if counts || anyPasses && !anyNewlyFails {
		j.quorum.seen(round.Started)
	}
}

// ForgetAfterOutage makes the members that are not excluded unknown after 5 s without a quorum. A member that was lost
// before the outage may be the leader after it. Rounds also slow down in an outage, see nextInterval in package evidence.
func (j *Judge) ForgetAfterOutage(now time.Time, roles []finding.Role) {
	if j.quorum.outage(now) <= timing.Memory {
		return
	}
	for i, role := range roles {
		if !role.Excluded {
			j.Reset(j.quorum.lastSeen.Add(timing.Memory), i)
		}
	}
}
