package route

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// startupWait bounds two waits of a new client. Streams and logins wait for all connections,
	// or they would pile up on the fastest member. Writes wait for the first round of checks.
	startupWait = 200 * time.Millisecond
	// leaderWait is how long writes wait for a leader that is in doubt before they look for another
	// way. It is etcd's default election timeout.
	leaderWait = time.Second
	// connectWait is how long the streams that fail without members wait for one. That spares
	// them a quick restart, and their clients hear of a longer one within etcd's request timeout.
	connectWait = rpc.RequestTimeout - time.Second
)

// routes says which members get which calls.
type routes struct {
	snapshot *prober.Snapshot
	all      []candidate
	retired  []candidate // the connections that have left the topology, as they were then

	calls   []candidate // get every call that the fields below do not cover
	local   []candidate // get watches and serializable reads
	writes  []candidate // if there are none, writes wait
	leaders []candidate // the connected endpoints of the leader, in whatever state
	leader  int         // the index in calls, or -1

	needsBarrier bool // a write goes only to a member that has just answered a barrier read
	resting      bool // a write wakes the prober, and waits
	starting     bool // streams and logins wait
	stranded     bool // the streams that fail without members do so
}

// planRoutes returns the routes and the time at which they expire.
func planRoutes(now time.Time, s *prober.Snapshot, all []candidate, nearestOnly bool) (routes, time.Time) {
	expiry := schedule.New(now)
	r := routes{snapshot: s, all: all, calls: bestRanked(all), leaders: bestRanked(filter(all, leads))}
	r.leader = slices.IndexFunc(r.calls, leads)
	r.local = r.calls
	if nearestOnly {
		r.local = nearest(r.calls)
	}
	for _, c := range all {
		if !c.attempted && expiry.WaitUntil(c.downSince.Add(connectionWait(c, r.calls))) {
			r.starting = true
		}
	}
	r.stranded = len(r.calls) == 0 && isStranded(all, &expiry)
	switch {
	case expiry.WaitUntil(writesHeldUntil(s, all)):
	case leaderMayBeLost(s):
		r.writes, r.needsBarrier = barrierOrder(all), true
	case r.leader >= 0:
		// A follower that is cut off delivers forwarded writes after the heal, over newer data.
		r.writes = r.calls[r.leader : r.leader+1]
	default:
		r.writes = r.calls
	}
	return r, expiry.Next
}

// connectionWait gives a first connection as long again as another one took, and a little for the
// scheduler. A host that is down then costs a new client next to nothing.
func connectionWait(pending candidate, connected []candidate) time.Duration {
	const slack = 2 * time.Millisecond
	wait := startupWait
	for _, c := range connected {
		if took := c.upSince.Sub(pending.downSince); took >= 0 && c.rank() != rankFallback {
			wait = min(wait, 2*took+slack)
		}
	}
	return wait
}

// isStranded is for a policy without a connection. It waits for an attempt to fail, because we may have reset the
// last one ourselves, in an outage that the client's own would have survived.
func isStranded(all []candidate, expiry *schedule.Schedule) bool {
	var lastConnected time.Time
	for _, c := range all {
		lastConnected = schedule.Later(lastConnected, c.downSince)
	}
	failed := slices.ContainsFunc(all, func(c candidate) bool { return c.failed })
	return failed && !expiry.WaitUntil(lastConnected.Add(connectWait))
}

// leaderMayBeLost reports whether the cluster had a leader and no member passes its checks now.
// That is an election or an overload, and only a read without the prober's timeout can tell which.
func leaderMayBeLost(s *prober.Snapshot) bool { return s.Leader.ID != 0 && !s.Lost.IsZero() }

// writesHeldUntil returns until when no write is sent. A write to a lost leader, direct or
// forwarded, is never answered and cannot be repeated, so a short wait is cheaper.
func writesHeldUntil(s *prober.Snapshot, all []candidate) time.Time {
	if s.Leader.ID == 0 {
		if !slices.ContainsFunc(bestRanked(all), func(c candidate) bool { return c.health.State != prober.Healthy }) {
			return time.Time{} // The first round only waits for members that get no calls anyway.
		}
		return s.Lost.Add(startupWait)
	}
	until := s.Lost.Add(leaderWait)
	leaders := filter(all, leads) // One member can have several endpoints.
	if connected := bestRanked(leaders); len(connected) > 0 {
		leaders = connected
	}
	for _, c := range leaders {
		wait := leaderWait
		if !c.attempted && c.rank() == rankUsable {
			wait = startupWait // The first connection through a load balancer can take many attempts.
		}
		until = schedule.Later(until, inDoubtSince(c).Add(wait))
	}
	return until
}

// inDoubtSince returns when the leader missed a check or lost its connection. It is zero once the
// prober has given the leader up, because the others have then shown that they have a quorum.
func inDoubtSince(leader candidate) time.Time {
	switch leader.health.State {
	case prober.Unhealthy, prober.Excluded:
		return time.Time{}
	case prober.Suspect:
		return schedule.Later(leader.health.Since, leader.downSince)
	}
	return leader.downSince
}

// barrierOrder lists the members to try while no member passes its checks: the last leader, then
// the best of the others. States stand still without a quorum, so a failing leader is tried too.
func barrierOrder(all []candidate) []candidate {
	first := func(c candidate) bool { return leads(c) && c.connected() && c.rank() <= rankFailing }
	return slices.Concat(filter(all, first), filter(bestRanked(all), func(c candidate) bool { return !first(c) }))
}
