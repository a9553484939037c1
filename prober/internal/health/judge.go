// Package health is for the prober, and turns the results of rounds into a verdict on each member, and on whether the
// cluster has a quorum.
//
//	judge.go     what a round means for each member
//	record.go    suspicion, ejection and readmission
//	quorum.go    when an outage begins and ends
//	followup.go  which failing members are asked whether they are only slow
//	contact.go   whether a failing member answers at all, for the operator
package health

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// Judge holds the verdicts.
type Judge struct {
	members    []member
	quorum     quorumState
	ejections  ejectionPolicy
	slowChecks bool // See prober.Config.
}

// member holds no references, so assignment copies it.
type member struct {
	record     record
	lastAnswer time.Time // When it last passed a check or answered a ping.
	ping       pingState
	slow       slowCheckState
	contact    contactState
}

// New returns a judge without members.
func New(now time.Time, stallTolerance time.Duration, slowChecks bool) Judge {
	return Judge{quorum: quorumState{lastSeen: now}, ejections: ejectionPolicy{tolerance: stallTolerance}, slowChecks: slowChecks}
}

// Add appends a member.
func (j *Judge) Add() { j.members = append(j.members, member{record: record{state: finding.Unknown}}) }

// Keep leaves the members with these indexes, in this order.
func (j *Judge) Keep(indexes []int) { j.members = finding.Select(j.members, indexes) }

// Fork returns a copy in which no RPC is in flight.
func (j Judge) Fork() Judge {
	j.members = slices.Clone(j.members)
	for i := range j.members {
		j.members[i].slow.inFlight, j.members[i].contact = false, contactState{}
	}
	return j
}

// Verdict returns the verdict on a member.
func (j *Judge) Verdict(i int) finding.Verdict { return j.members[i].record.verdict() }

// OnAnswer takes in that a member has passed a check, in time or not.
func (j *Judge) OnAnswer(now time.Time, i int) { j.members[i].lastAnswer = now }

// Reset makes a member unknown, without a history.
func (j *Judge) Reset(now time.Time, i int) { j.members[i].record.reset(now) }

// AdmitNew makes a member healthy before its round has ended, and reports whether that was its first verdict.
func (j *Judge) AdmitNew(now time.Time, i int) (admitted bool) {
	r := &j.members[i].record
	if admitted = r.since.IsZero(); admitted {
		r.pass(now, true)
	}
	return admitted
}

// UpdateVerdicts applies a round to each member. A miss is held against a member only in a round that counts.
func (j *Judge) UpdateVerdicts(now time.Time, round finding.Round, roles []finding.Role, leader finding.Tenure) {
	counts, othersUsable := round.Counts(roles), false
	for i, result := range round.Results {
		othersUsable = othersUsable || result.Passed && j.found(i, roles).IsUsable()
	}
	for i, result := range round.Results {
		switch mem := &j.members[i]; {
		case result.Passed:
			mem.record.pass(now, othersUsable)
		case counts && roles[i].Votes:
			excused := electionExcuses(round.Started, leader, roles[i]) || j.mayBeReconnecting(now, mem, leader)
			mem.record.miss(now, result.EarlierMisses, excused)
			j.ejections.apply(now, &mem.record)
		}
	}
}

func (j *Judge) found(i int, roles []finding.Role) finding.Member {
	return finding.Member{Role: roles[i], Verdict: j.Verdict(i)}
}

// electionExcuses reports whether a recent election explains a member's miss, which then does not add up with others. That
// holds for 500 ms after a leader change, because etcd retries a pending read only after that time. It never excuses the
// previous leader.
func electionExcuses(roundStart time.Time, leader finding.Tenure, role finding.Role) bool {
	return roundStart.Sub(leader.Since) < timing.ReadRetry && !role.LedBefore
}

// mayBeReconnecting reports whether a member has not answered since an outage that has just ended under the
// same leader. That was probably this host's network, and TCP's backoff brings the members back one by one.
//
// It applies after an outage of more than minNetworkOutage, for as long again as that has lasted, and at most for 5 s. The
// member stays suspect meanwhile, unless it answers a ping, which shows that its connection is back.
func (j *Judge) mayBeReconnecting(now time.Time, mem *member, leader finding.Tenure) bool {
	q := j.quorum
	sameLeader := leader.Since.Before(q.lost) && !leader.Confirmed.Before(q.regained)
	silent := mem.lastAnswer.Before(q.regained)
	return sameLeader && silent && now.Sub(q.regained) < min(q.regained.Sub(q.lost), timing.Memory)
}
