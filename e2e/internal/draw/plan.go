package draw

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Plan is everything that a seed draws.
type Plan struct {
	Members          int
	Topology         cluster.Topology
	TLS, Auth, Shims bool
	RTT              time.Duration // between the applications and the members
	Entry            Entry

	App       load.Profile
	Deletes   bool // the busy key is also deleted
	ValueSize int  // of the busy key in bytes; 0 is a short value

	Obstacle  Obstacle
	Compacted bool

	// The target is the member that both applications use, and that faults of one member hit.
	TargetLeads bool
	Faults      []Fault

	Simulation
}

// Entry is how the application uses quorumwise.
type Entry string

// The entries.
const (
	New         Entry = "client.New"
	DialOptions Entry = "client.DialOptions"
	Gateway     Entry = "the gateway" // as a TCP relay
	GRPCGateway Entry = "the gateway with --grpc"
)

// Obstacle is harmless until a connection or a watch has to be made again.
type Obstacle string

// The obstacles.
const (
	NoObstacle         Obstacle = ""
	ConnectionsRefused Obstacle = "new connections are refused"
	CertificateExpired Obstacle = "the client certificate has expired"
	PermissionRevoked  Obstacle = "the permission for one watch is revoked"
)

// PreventsConnections reports whether a connection that has ended cannot be made again.
func (o Obstacle) PreventsConnections() bool {
	return o == ConnectionsRefused || o == CertificateExpired
}

// Fault is healed before the next one begins.
type Fault struct {
	Kind Kind
	For  time.Duration

	// Only the simulation draws these.
	Rest   time.Duration // how long the applications rest before it
	AtRest bool          // they rest while it lasts
}

// Kind is what a [Fault] does.
type Kind string

// The kinds of fault.
const (
	Stall       Kind = "the target stalls"
	StallInTurn Kind = "each member in turn stalls"
	StallAll    Kind = "all members stall"
	NetworkGone Kind = "the client's network is gone"
	Drain       Kind = "the target drains"
	LeaderMove  Kind = "the leadership moves"
	Partition   Kind = "the target is partitioned"
	Restart     Kind = "the target crashes and is down"
)

const ms = time.Millisecond

// From returns the plan of a seed.
func From(seed uint) Plan {
	var p Plan
	p.drawDeployment(seed)
	p.drawLatent(seed)
	p.drawFaults(seed)
	p.drawApplication(seed)
	return p
}

func (p *Plan) drawDeployment(seed uint) {
	p.Members = choose(seed, "members", weights[int]{1: 1, 3: 6, 5: 1})
	p.Topology = choose(seed, "topology", weights[cluster.Topology]{cluster.List: 2, cluster.DNS: 1, cluster.Balancer: 1})
	p.TLS = chance(seed, "tls", 0.3)
	p.Auth = chance(seed, "auth", 0.2)
	p.Shims = chance(seed, "shims", 0.5)
	p.RTT = choose(seed, "rtt", weights[time.Duration]{0: 1, ms: 1, 5 * ms: 1, 20 * ms: 1})
	p.Entry = choose(seed, "entry", weights[Entry]{New: 3, DialOptions: 1, Gateway: 0.5, GRPCGateway: 2})
}

// drawLatent also turns on what the obstacle needs.
func (p *Plan) drawLatent(seed uint) {
	p.Compacted = chance(seed, "compacted", 0.35)
	p.Obstacle = choose(seed, "obstacle", weights[Obstacle]{NoObstacle: 3, ConnectionsRefused: 1, CertificateExpired: 1, PermissionRevoked: 1})
	p.TLS = p.TLS || p.Obstacle == CertificateExpired
	p.Auth = p.Auth || p.Obstacle == PermissionRevoked
}

func (p *Plan) drawFaults(seed uint) {
	p.TargetLeads = p.Members == 1 || chance(seed, "target leads", 0.3)
	kinds := weights[Kind]{Stall: 4, StallInTurn: 2, StallAll: 1, NetworkGone: 2, Drain: 1, LeaderMove: 1, Partition: 2, Restart: 2}
	// A connection that was given up for good is missed only when the others are gone too.
	cannotReconnect := p.Obstacle.PreventsConnections()
	if cannotReconnect {
		kinds[StallInTurn] *= 4
	}
	if p.Members == 1 {
		for _, needsPeers := range []Kind{StallInTurn, StallAll, LeaderMove, Partition} {
			delete(kinds, needsPeers)
		}
	}
	lengths := weights[time.Duration]{300 * ms: 4, 600 * ms: 6, 1000 * ms: 12, 2000 * ms: 6, 3000 * ms: 8, 6000 * ms: 3, 16000 * ms: 1}
	for i := range choose(seed, "faults", weights[int]{1: 6, 2: 3, 3: 1}) {
		f := Fault{Kind: choose(seed, fmt.Sprint("fault ", i), kinds), For: choose(seed, fmt.Sprint("length ", i), lengths)}
		switch f.Kind {
		case StallInTurn:
			f.For = min(f.For, time.Second)
		case LeaderMove:
			f.For = 0
		case Drain:
			p.Shims = true
		}
		p.Faults = append(p.Faults, f)
		if f.Kind == Restart {
			return // The official client leaves the target, so another fault there could hit only ours.
		}
	}
	if cannotReconnect && p.Members > 1 && chance(seed, "final restart", 0.5) {
		p.Faults = append(p.Faults, Fault{Kind: Restart, For: time.Second})
	}
}

func (p *Plan) drawApplication(seed uint) {
	p.App = load.Profile{
		DialOptions:  p.Entry == DialOptions,
		Interceptors: chance(seed, "interceptors", 0.3),
		Deadline:     choose(seed, "deadline", weights[time.Duration]{1500 * ms: 1, 5000 * ms: 1, 15000 * ms: 1, 30000 * ms: 1}),
		Leases:       chance(seed, "leases", 0.7),
		Locks:        chance(seed, "locks", 0.5),
		TTL:          p.leaseTTL(),
		Watches:      choose(seed, "watches", weights[int]{1: 2, 10: 3, 200: 2, 2000: 2, 5000: 1}),
		Prefixes:     chance(seed, "prefixes", 0.5),
		PrevKV:       chance(seed, "prevkv", 0.3),
		OutsideWatch: p.Obstacle == PermissionRevoked,
	}
	p.App.CheckInterval = p.drawCheckInterval(seed)
	p.Deletes = chance(seed, "deletes", 0.4)
	if chance(seed, "large values", 0.2) {
		// One event fits into a message, also with its previous value, but a backlog does not.
		p.ValueSize, p.App.MaxReceive = 100_000, 250_000
	}
}

// drawCheckInterval leaves the TCP relay at the default if the deadline would not outlast its failover. The relay sees no
// late call, so every call waits for the next check.
func (p Plan) drawCheckInterval(seed uint) time.Duration {
	if p.Entry == Gateway && p.App.Deadline < 5*time.Second {
		return 0
	}
	return choose(seed, "check interval", weights[time.Duration]{0: 7, time.Second: 1, 2 * time.Second: 2})
}

// leaseTTL avoids a TTL near the length of the faults. There, the moment of the last renewal would
// decide which application loses a lease.
func (p Plan) leaseTTL() time.Duration {
	if p.Has(FullLinks) {
		return 3 * load.LeaseTTL // A renewal waits behind a list for up to the list's deadline.
	}
	var total time.Duration
	for _, f := range p.Faults {
		total += f.For
	}
	if total <= 2*time.Second || len(p.Faults) == 1 && total > load.LeaseTTL {
		return load.LeaseTTL
	}
	return 3 * load.LeaseTTL
}
