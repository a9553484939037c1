package health

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// pingState says whether a member that misses checks still answers at all.
type pingState struct {
	lastSent   time.Time
	unanswered bool
}

// StartPings returns the members to ping, each at most once per [timing.Ping]:
//
//   - An ejected leader is pinged to tell a slow one, which will still answer its writes, from one that we cannot reach.
//   - A suspect member for which [Judge.mayBeReconnecting] holds is pinged to tell whether it lacks a quorum, or whether
//     its connection has yet to return.
func (j *Judge) StartPings(now time.Time, roles []finding.Role, leader finding.Tenure) (members []int) {
	for i := range j.members {
		mem := &j.members[i]
		ejectedLeader := roles[i].Leads && mem.record.state == finding.Unhealthy
		reconnecting := mem.record.state == finding.Suspect && j.mayBeReconnecting(now, mem, leader)
		switch {
		case !ejectedLeader && !reconnecting:
			mem.ping = pingState{}
		case now.Sub(mem.ping.lastSent) >= timing.Ping:
			mem.ping.lastSent = now
			members = append(members, i)
		}
	}
	return members
}

// OnPing takes in the end of a ping.
func (j *Judge) OnPing(now time.Time, i int, answered bool) {
	j.members[i].ping.unanswered = !answered
	if answered {
		j.OnAnswer(now, i)
	}
}

// IsUnreachable reports whether a member is being pinged, and has not answered the latest one.
func (j *Judge) IsUnreachable(i int) bool { return j.members[i].ping.unanswered }

// slowCheckState is what has come of the checks of an unhealthy member that wait for their answer.
type slowCheckState struct {
	inFlight bool
	passed   time.Time
}

// StartSlowChecks returns the ejected members that get a check with a timeout of 10 s, one at a time. That tells a slow
// member from one without a quorum. The gateway's relay needs this to spare the connections to a slow member, because it
// cannot see whether the application's calls are answered.
func (j *Judge) StartSlowChecks(roles []finding.Role) (members []int) {
	for i := range j.members {
		switch mem := &j.members[i]; {
		case !j.slowChecks || roles[i].Excluded || mem.record.state != finding.Unhealthy:
			mem.slow.passed = time.Time{}
		case !mem.slow.inFlight:
			mem.slow.inFlight = true
			members = append(members, i)
		}
	}
	return members
}

// OnSlowCheck takes in the end of such a check.
func (j *Judge) OnSlowCheck(now time.Time, i int, passed bool) {
	slow := &j.members[i].slow
	if slow.inFlight = false; passed {
		slow.passed = now
	}
}

// SlowPass is when an unhealthy member last completed such a check, or zero.
func (j *Judge) SlowPass(i int) time.Time { return j.members[i].slow.passed }
