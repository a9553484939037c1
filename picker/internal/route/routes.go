package route

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// startupWait bounds two waits of a new client. Streams and logins wait for all connections, or they would pile up on
	// the member that connects first. Writes wait for the first round of checks, see [awaitsFirstRound].
	startupWait = 200 * time.Millisecond
	// connectWait is how long a stream of the gateway waits while no member can be connected, before it fails. The stream
	// thus survives a quick restart of the cluster, and its client hears of a longer outage within etcd's request timeout.
	connectWait = rpc.RequestTimeout - time.Second
)

// routes says which members get which calls.
type routes struct {
	snapshot *prober.Snapshot
	all      []candidate

	leadership       leadership
	hasCheckInterval bool

	calls   []candidate // get every call that the fields below do not cover
	local   []candidate // get watches and serializable reads
	leaders []candidate // the connected endpoints of the leader, in whatever state
	failing []candidate // miss their checks and are not in calls, but may be only busy
	leader  int         // the index in calls, or -1

	starting bool // streams and logins wait
	stranded bool // the streams that fail without members do so
}

// planRoutes returns the routes and the time at which they expire.
//
// Streams and logins wait while the first attempt to connect to some member has not ended. They do so for at most
// startupWait, and for less once another member is connected, see [connectionWait].
func planRoutes(now time.Time, s *prober.Snapshot, all []candidate, nearestOnly bool) (routes, time.Time) {
	expiry := schedule.New(now)
	r := routes{snapshot: s, all: all, calls: bestRanked(all), leaders: bestRanked(filter(all, leads))}
	r.leader = slices.IndexFunc(r.calls, leads)
	r.failing = filter(all, func(c candidate) bool {
		return c.connected() && c.rank() == rankFailing && !slices.ContainsFunc(r.calls, c.is)
	})
	r.local = r.calls
	if nearestOnly {
		r.local = nearest(r.calls)
	}
	for _, c := range all {
		if !c.attempted && expiry.WakeIfPending(c.downSince.Add(connectionWait(c, r.calls))) {
			r.starting = true
		}
	}
	r.stranded = len(r.calls) == 0 && isStranded(all, &expiry)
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

// isStranded reports whether a policy without a connection has had none for connectWait, and its latest attempt at some
// member has failed. Streams with [inflight.StreamInfo.FailWithoutMembers] then stop waiting, and fail.
//
// It takes a failed attempt because we may have reset the last connection ourselves, in an outage that the client's own
// would have survived.
func isStranded(all []candidate, expiry *schedule.Schedule) bool {
	var lastConnected time.Time
	for _, c := range all {
		lastConnected = schedule.Later(lastConnected, c.downSince)
	}
	failed := slices.ContainsFunc(all, func(c candidate) bool { return c.failed })
	return failed && !expiry.WakeIfPending(lastConnected.Add(connectWait))
}

// leaderMayBeLost reports whether the cluster had a leader and no member passes its checks now.
// That is an election or an overload, and only a read without the prober's timeout can tell which.
func leaderMayBeLost(s *prober.Snapshot) bool { return s.Leader.ID != 0 && !s.Lost.IsZero() }
