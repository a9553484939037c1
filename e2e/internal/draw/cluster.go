package draw

import "time"

// No failover avoids these faults, so they mainly test whether the log is true.
const (
	FullDatabase Kind = "the database is full"
	CorruptAlarm Kind = "the target has a CORRUPT alarm"
	SlowDisks    Kind = "all disks are slow"
	QuorumLost   Kind = "each member is partitioned from all others"
)

const (
	// SlowSync is how long an fsync takes with SlowDisks. It is several times the deadline of a quorum check.
	SlowSync = 400 * ms
	// clusterFaultLength outlasts the shorter TTL, and the time after which an incident gets its first summary.
	clusterFaultLength = 12 * time.Second
	// firstClusterSeed spares the range of seeds on which CI relies for the other faults.
	firstClusterSeed = 400
)

// drawClusterFault replaces the faults of some seeds with one of the whole cluster. Beside other faults, the official
// client's losses in this one would excuse all of ours.
func (p *Plan) drawClusterFault(seed uint) {
	suitsPlan := p.canAvoidPath() && !p.Has(NarrowLink, LargePacketsLost)
	if seed < firstClusterSeed || !suitsPlan || !chance(seed, "cluster fault", 0.25) {
		return
	}
	kind := choose(seed, "kind of cluster fault", weights[Kind]{FullDatabase: 1, CorruptAlarm: 1, SlowDisks: 1, QuorumLost: 1})
	p.Faults = []Fault{{Kind: kind, For: clusterFaultLength}}
	if kind == SlowDisks {
		// With a deadline near the latency, chance would decide which application's calls time out.
		p.App.Deadline = max(p.App.Deadline, 15*time.Second)
	}
}
