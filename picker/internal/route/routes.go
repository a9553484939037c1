package route

import (
	"slices"
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/prober"
)

const (
	// startupWait bounds two waits of a new client. Streams and logins wait for all connections,
	// or they would pile up on the fastest member. Writes wait for the first round of checks.
	startupWait = 200 * time.Millisecond
	// leaderWait is how long writes wait for a leader that is in doubt before they look for another
	// way. It is etcd's default election timeout.
	leaderWait = time.Second
	// connectWait is how long the streams of a proxy wait while no member is connected. That spares
	// them a quick restart, and their clients hear of a longer one within etcd's request timeout.
	connectWait = retryLimit - time.Second
	// nearWindow is how much farther than the nearest member another one may be to count as near.
	nearWindow = 5 * time.Millisecond
)

// StateFallback is the state of an endpoint that is not probed because several members share it.
const StateFallback prober.State = "fallback"

// candidate is one member as the pure rules see it.
type candidate struct {
	conn   *Conn
	health prober.Member
	link
}

// link is the state of the data connection to a member.
type link struct {
	picker       balancer.Picker // nil while there is no connection
	downSince    time.Time       // zero while there is one
	upSince      time.Time       // when the newest connection was made
	unresponsive bool            // see ConnState
	silent       time.Time       // when it last became unresponsive
	answered     time.Time       // see ConnState
	attempted    bool            // the first attempt to connect has ended
	failed       bool            // the latest one has failed
	distance     time.Duration   // how long the newest handshake took
}

func (l link) connected() bool { return l.picker != nil }

// hasQuorum reports whether the member is connected and known to work.
func (c candidate) hasQuorum() bool {
	return c.connected() && !c.unresponsive && (c.health.State == prober.Healthy || c.health.Draining)
}

// rank orders members from best to worst. New calls go to the best rank that has a connection.
type rank int

const (
	rankUsable   rank = iota
	rankDraining      // asked to be left, but it has quorum
	rankFallback      // leads to some member, in an unknown state
	rankFailing       // may have no quorum, but serves history and gives etcd's own errors
	rankSilent        // its connection answers no ping
	rankExcluded      // refuses calls or gives wrong answers
)

func (c candidate) rank() rank {
	if c.unresponsive {
		return max(c.memberRank(), rankSilent)
	}
	return c.memberRank()
}

func (c candidate) memberRank() rank {
	switch c.health.State {
	case prober.Suspect, prober.Unhealthy:
		return rankFailing
	case StateFallback:
		return rankFallback
	case prober.Excluded:
		if c.health.Draining {
			return rankDraining
		}
		return rankExcluded
	}
	return rankUsable
}

// routes says which members get which calls.
type routes struct {
	calls   []candidate // get every call that the fields below do not cover
	local   []candidate // get watches and serializable reads
	writes  []candidate // if there are none, writes wait
	leaders []candidate // the connected endpoints of the leader, in whatever state
	leader  int         // the index in calls, or -1

	needsBarrier bool // a write goes only to a member that has just answered a barrier read
	resting      bool // a write wakes the prober, and waits
	starting     bool // streams and logins wait
	stranded     bool // the streams of a proxy are refused
}

// planRoutes returns the routes and the time at which they expire.
func planRoutes(now time.Time, s *prober.Snapshot, all []candidate, nearestOnly bool) (routes, time.Time) {
	expiry := NewSchedule(now)
	r := routes{calls: bestRanked(all), leaders: bestRanked(filter(all, leads))}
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
func isStranded(all []candidate, expiry *Schedule) bool {
	var lastConnected time.Time
	for _, c := range all {
		lastConnected = later(lastConnected, c.downSince)
	}
	failed := slices.ContainsFunc(all, func(c candidate) bool { return c.failed })
	return failed && !expiry.WaitUntil(lastConnected.Add(connectWait))
}

func leads(c candidate) bool { return c.health.Leads }

// filter allocates only if it has to leave some out, so its result must not be modified.
func filter(all []candidate, keep func(candidate) bool) []candidate {
	if !slices.ContainsFunc(all, func(c candidate) bool { return !keep(c) }) {
		return slices.Clip(all)
	}
	var kept []candidate
	for _, c := range all {
		if keep(c) {
			kept = append(kept, c)
		}
	}
	return kept
}

func bestRanked(all []candidate) []candidate {
	connected := filter(all, candidate.connected)
	best := rankExcluded
	for _, c := range connected {
		best = min(best, c.rank())
	}
	return filter(connected, func(c candidate) bool { return c.rank() == best })
}

func nearest(all []candidate) []candidate {
	return filter(all, func(c candidate) bool {
		return !slices.ContainsFunc(all, func(o candidate) bool { return c.distance > o.distance+nearWindow })
	})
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
		until = later(until, inDoubtSince(c).Add(wait))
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
		return later(leader.health.Since, leader.downSince)
	}
	return leader.downSince
}

// barrierOrder lists the members to try while no member passes its checks: the last leader, then
// the best of the others. States stand still without a quorum, so a failing leader is tried too.
func barrierOrder(all []candidate) []candidate {
	first := func(c candidate) bool { return leads(c) && c.connected() && c.rank() <= rankFailing }
	return slices.Concat(filter(all, first), filter(bestRanked(all), func(c candidate) bool { return !first(c) }))
}
