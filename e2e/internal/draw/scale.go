package draw

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// This file draws the sizes and distances of large deployments.

// Each of these faults is the only one of its seed.
const (
	Outage    Kind = "all members are down"
	FullLinks Kind = "lists nearly fill the links from all members"
)

// Peers says how far the members are from each other.
type Peers struct {
	RTT time.Duration
	// Detour is added to the RTT between the member with the index Farthest and each other member.
	Detour   time.Duration
	Farthest int
}

// Between returns the RTT between the members with two indexes.
func (p Peers) Between(a, b int) time.Duration {
	if a == p.Farthest || b == p.Farthest {
		return p.RTT + p.Detour
	}
	return p.RTT
}

// Links describes the links from the members to the applications during [FullLinks].
type Links struct {
	ListTime time.Duration // How long one list occupies a link.
	Percent  int           // How full the lists make each link.
}

// Bandwidth returns the bit/s of each link during [FullLinks].
func (p Plan) Bandwidth() int {
	return int(float64(8*p.Habits.Lists.Size) / p.Links.ListTime.Seconds())
}

// Trip is the RTT of a call that needs a quorum: to a member, and from there to its farthest peer.
func (p Plan) Trip() time.Duration { return p.RTT + p.Peers.RTT + p.Peers.Detour }

// IsDistant reports whether a call can take longer than the pause between two.
func (p Plan) IsDistant() bool { return p.RTT > MaxNearRTT || p.Trip() > 2*MaxNearRTT }

const (
	// firstScaledSeed spares the range of seeds on which CI relies for the other faults.
	firstScaledSeed = 1000

	maxHeldLeases = 2000
	// maxRestingLeases saves CPU time, because leases are renewed throughout a rest.
	maxRestingLeases = 20

	minListSize, maxListSize = 1000, 4_000_000
	// listedPerSecond saves CPU time, by making large lists rarer.
	listedPerSecond = 1_500_000
	// minFillingListSize makes a full link so wide that watches and checks add little to its load.
	minFillingListSize = 1_000_000
	fullLinksLength    = 45 * time.Second

	minOutage, maxOutage = 2 * time.Second, time.Minute
)

// unscaledSeeds are in CI for a rare combination that they draw without this file.
var unscaledSeeds = []uint{1306, 13491, 32123, 1798924462}

func isScaled(seed uint) bool {
	return seed >= firstScaledSeed && !slices.Contains(unscaledSeeds, seed)
}

func (p *Plan) drawPeers(seed uint) {
	if !p.Scaled || p.Members == 1 {
		return
	}
	p.Peers.RTT = choose(seed, "peer rtt", weights[time.Duration]{0: 3, 2 * ms: 3, 30 * ms: 2, 80 * ms: 2})
	if chance(seed, "a farther member", 0.2) {
		p.Peers.Detour = choose(seed, "detour", weights[time.Duration]{30 * ms: 1, 80 * ms: 1})
		p.Peers.Farthest = choose(seed, "farthest member", weights[int]{0: 1, 1: 1, 2: 1})
	}
	if p.Peers.RTT > MaxNearRTT && chance(seed, "client at another site", 0.6) {
		p.RTT = max(p.RTT, MaxNearRTT) // A program cannot be near members that are far from each other.
	}
	if p.IsDistant() {
		p.App.Deadline = max(p.App.Deadline, 5*time.Second) // A contended lock takes about a dozen round trips.
	}
}

// drawScale draws the sizes of the workload, and can replace the faults.
func (p *Plan) drawScale(seed uint) {
	if !p.Scaled {
		return
	}
	p.drawHeldLeases(seed)
	p.drawLists(seed)
	p.Habits.Latecomers = habit.Latecomers{
		Watches:  chance(seed, "late watches", 0.5),
		Leases:   chance(seed, "late leases", 0.3),
		Commands: !p.Obstacle.PreventsConnections() && chance(seed, "commands", 0.4),
	}
	// These seeds have a single fault already, or rests that would be lost with their faults.
	isSpecial := p.Has(NarrowLink, LargePacketsLost, FullDatabase, CorruptAlarm, SlowDisks, QuorumLost) || p.Rest() > 0
	switch {
	case isSpecial, p.Obstacle.PreventsConnections():
	case chance(seed, "outage", 0.3):
		p.drawOutage(seed)
	case p.canAvoidPath() && chance(seed, "full links", 0.2):
		p.drawFullLinks(seed)
	}
}

func (p *Plan) drawHeldLeases(seed uint) {
	leases := &p.Habits.Leases
	leases.TTL = choose(seed, "ttl of held leases", weights[time.Duration]{3 * load.LeaseTTL: 2, time.Minute: 1})
	if chance(seed, "held leases", 0.5) {
		leases.Count = logUniform(seed, "number of held leases", 1, maxHeldLeases)
	}
	if p.Rest() > 0 {
		leases.Count = min(leases.Count, maxRestingLeases)
	}
}

func (p *Plan) drawLists(seed uint) {
	// A bad path to one member has large reads of its own.
	if p.Habits.LargeReadSize > 0 || !chance(seed, "lists", 0.3) {
		return
	}
	size := logUniform(seed, "list size", minListSize, maxListSize)
	if p.RTT > MaxNearRTT {
		size = min(size, 50_000) // gRPC's first windows are too small for more.
	}
	p.Habits.Lists = habit.Lists{Size: size, Every: time.Duration(1+size/listedPerSecond) * time.Second}
	if size > p.App.MaxReceive/2 {
		p.App.MaxReceive = 0
	}
}

// drawOutage also draws more often what an outage can break: tokens, leases, and what is added meanwhile.
func (p *Plan) drawOutage(seed uint) {
	length := logUniform(seed, "length of the outage", minOutage, maxOutage).Round(100 * ms)
	if length == p.App.Deadline {
		length += time.Second // Otherwise a few milliseconds would decide which application's calls time out.
	}
	p.Faults = []Fault{{Kind: Outage, For: length}}
	p.Auth = p.Auth || chance(seed, "auth for an outage", 0.3)
	p.Habits.Latecomers.Watches = true
	p.Habits.Latecomers.Leases = true
	// With this TTL, each lease is due for a renewal during or soon after the outage, and can outlast it.
	p.Habits.Leases = habit.HeldLeases{
		Count: logUniform(seed, "number of held leases", 1, maxHeldLeases), TTL: 2*length.Round(time.Second) + load.LeaseTTL,
	}
}

// drawFullLinks has the lists run alone, from a client that knows all members. Other calls would take turns from them,
// and then chance would overload a link of the official client.
func (p *Plan) drawFullLinks(seed uint) {
	p.Links = Links{
		ListTime: choose(seed, "time of a list", weights[time.Duration]{time.Second: 1, 2 * time.Second: 1, 3 * time.Second: 2}),
		Percent:  choose(seed, "share of the links", weights[int]{70: 1, 80: 1, 90: 1}),
	}
	p.Habits = habit.Set{Lists: habit.Lists{
		Size:       logUniform(seed, "size of the lists that fill links", minFillingListSize, maxListSize),
		Every:      p.Links.ListTime * 100 / time.Duration(p.Links.Percent*p.Members),
		GoOnAtRest: true,
	}}
	p.Topology, p.Quiet = cluster.List, true
	p.ValueSize, p.App.MaxReceive = 0, 0
	p.Faults = []Fault{{Kind: FullLinks, For: fullLinksLength, Rest: time.Second, AtRest: true}}
}

// String is empty if the members are not apart.
func (p Peers) String() string {
	return list(when(p.RTT > 0, fmt.Sprint("members ", p.RTT, " apart")),
		when(p.Detour > 0, fmt.Sprintf("member %d farther by %v", p.Farthest+1, p.Detour)))
}

// describeScale returns a list for the description of a plan, which is empty if it has none of these workers.
func (p Plan) describeScale() string {
	h := p.Habits
	return list(when(h.Leases.Count > 0, fmt.Sprintf("%d held leases of %v", h.Leases.Count, h.Leases.TTL)),
		when(h.Lists.Size > 0, fmt.Sprintf("a list of %d kB every %v", h.Lists.Size/1000, h.Lists.Every.Round(ms))),
		when(p.Has(FullLinks), fmt.Sprintf("which takes %v of a link that is %d %% full", p.Links.ListTime, p.Links.Percent)),
		when(h.Latecomers.Watches, "added watches"), when(h.Latecomers.Leases, "added leases"), when(h.Latecomers.Commands, "new clients"))
}
