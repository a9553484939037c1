package draw

import "github.com/quorumwise/quorumwise/e2e/cluster"

const (
	// minStreamLimit is the lowest limit at which quorumwise keeps room for calls.
	minStreamLimit = 8
	// streamsForCalls is that room.
	streamsForCalls = 2
)

// drawStreamLimit gives the members a --max-concurrent-streams that the application comes close to. With the lowest, its
// streams only just fit on two connections. An application with a single connection could not even start.
func (p *Plan) drawStreamLimit(seed uint) {
	hasSeveralConnections := p.Members > 1 && p.Topology == cluster.List && p.Entry != Gateway
	if !p.Scaled || !hasSeveralConnections || p.Habits.Stubs.Abandoned > 0 || !chance(seed, "max concurrent streams", 0.3) {
		return
	}
	percent := choose(seed, "streams that fit on one connection", weights[int]{50: 2, 70: 1, 100: 1})
	p.StreamLimit = max(minStreamLimit, p.lastingStreams()*percent/100+streamsForCalls)
}

// lastingStreams estimates how many streams the workload of package load keeps open.
func (p Plan) lastingStreams() int {
	const (
		ofLocks      = 4  // Three sessions, and the watch of a waiter.
		ofContenders = 28 // Sixteen sessions, and twelve calls that wait.
		ofOthers     = 4  // The profile's watches, the slow reader, the added watches and the held leases.
	)
	perMember := 2 // A watch of the beats, and a quiet one.
	streams := ofOthers
	if p.App.Leases {
		perMember++
	}
	if p.App.Locks {
		streams += ofLocks
	}
	hasStubs := p.Habits.Stubs.Exist()
	if hasStubs {
		perMember += 2 // A watch and a lease.
	}
	switch {
	case p.Habits.LockRPCs && hasStubs:
		perMember += 8 // Four contenders, each with a lease and a call that waits.
	case p.Habits.LockRPCs:
		streams += ofContenders
	}
	return streams + perMember*p.Members
}
