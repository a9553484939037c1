package draw

import "time"

// These faults are on the path between the applications and the target, which still passes the small quorum checks.
const (
	NarrowLink       Kind = "the link to the target is narrow"
	LargePacketsLost Kind = "the path to the target loses large packets"
)

const (
	// NarrowBandwidth is in bit/s. It carries a third of the large reads, which is the official client's share for one
	// member of three, but not all of them.
	NarrowBandwidth = 1_500_000

	// pathFaultLength lets a backlog reach the deadline of the large reads, and a stalled connection be replaced.
	pathFaultLength = 12 * time.Second
	// firstPathSeed spares the range of seeds on which CI relies for the other faults.
	firstPathSeed = 200
)

var largeReadSizes = map[Kind]int{NarrowLink: 32_000, LargePacketsLost: 4000}

// drawPathFault replaces the faults of some seeds with one on the path, and adds reads that are large enough to meet it.
// Beside other faults, the official client's losses in this one would excuse all of ours.
func (p *Plan) drawPathFault(seed uint) {
	if seed < firstPathSeed || !p.canAvoidPath() || !chance(seed, "path", 0.2) {
		return
	}
	kind := choose(seed, "kind of path fault", weights[Kind]{NarrowLink: 1, LargePacketsLost: 1})
	p.Faults = []Fault{{Kind: kind, For: pathFaultLength}}
	p.TargetLeads = chance(seed, "path to the leader", 0.7)
	p.Habits.LargeReadSize = largeReadSizes[kind]
	// The watches of large values would fill the narrow link by themselves.
	p.ValueSize = 0
	p.App.MaxReceive = 0
}

// canAvoidPath reports whether our application keeps making calls, and can promptly send them elsewhere. The TCP relay
// sees no calls.
func (p Plan) canAvoidPath() bool {
	hasAlternative := p.Members > 1 && p.RTT <= MaxNearRTT && !p.Obstacle.PreventsConnections()
	return hasAlternative && p.Entry != Gateway && p.Rest() == 0
}
