package draw

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// Simulation is what a seed draws only in virtual time. It is zero on real processes.
type Simulation struct {
	Virtual bool // It is always set.
	Habits  habit.Set
	Timers  habit.Timers

	JWT bool          // With passwords, tokens are JWTs instead of etcd's simple ones.
	Lag time.Duration // One follower hears from its peers so much later.

	// The applications rest before a fault (see [Fault.Rest]), and for FinalRest after the last.
	FinalRest  time.Duration
	Bursts     habit.Bursts
	Quiet      bool          // While they rest, nobody else writes either.
	Compaction time.Duration // The history that etcd's automatic compaction keeps; 0 turns that off.

	Life Life

	Scaled bool // The seed has the draws of scale.go, and latencies are compared before its faults.
	Peers  Peers
	Links  Links

	StreamLimit int // It is etcd's --max-concurrent-streams, or 0 for the default.
}

// The kinds of fault that only the simulation draws.
const (
	Snapshot       Kind = "the target catches up by snapshot after a partition"
	RestartAndLead Kind = "another follower restarts and then leads"
	RollingRestart Kind = "each member in turn restarts"
	Replacement    Kind = "the target is replaced"
	UsersChange    Kind = "users and roles change"
	PasswordReset  Kind = "the application's password is set again"
	NATForgets     Kind = "a NAT forgets the applications' connections"
	GatewayRestart Kind = "the gateway is down"
)

const (
	// MaxNearRTT is the longest RTT that real processes draw.
	MaxNearRTT = 20 * ms
	// TokenTTL is etcd's default.
	TokenTTL = 5 * time.Minute

	// maxWatches is more than etcd catches up in one batch. Thousands would take most of the CPU time of a search.
	maxWatches = 600
	// maxRest limits the sum of all rests.
	maxRest = 20 * time.Minute
	// longRest is how long a seed has to rest in all for its size to be reduced.
	longRest = 5 * time.Minute
)

// Simulated returns the plan of a seed in the simulation: that of [From], with more time, distance and events.
func Simulated(seed uint) Plan {
	p := From(seed)
	p.Virtual = true
	p.Scaled = isScaled(seed)
	p.App.Watches = min(p.App.Watches, maxWatches)
	if p.Members == 5 && chance(seed, "three for five", 0.5) {
		p.Members = 3 // Five take more than twice the CPU time.
	}
	rests := choose(seed, "rests", weights[restLength]{noRests: 14, shortRests: 4, longRests: 2})
	p.drawTokens(seed, rests)
	p.drawDistances(seed)
	p.drawPeers(seed)
	p.drawEvents(seed)
	p.drawLostReplies(seed)
	p.drawRests(seed, rests)
	p.drawHabits(seed)
	p.drawPathFault(seed)
	p.drawClusterFault(seed)
	p.drawScale(seed)
	p.addLeasesForLostReplies()
	p.drawStreamLimit(seed)
	p.App.TTL = p.leaseTTL()
	p.drawTimers(seed)
	p.Habits.Sparse = chance(seed, "sparse calls", 0.85)
	p.Life = p.drawLife(seed)
	return p
}

func (p *Plan) drawTokens(seed uint, rests restLength) {
	// Most of what a long rest changes concerns tokens.
	p.Auth = p.Auth || chance(seed, "more auth", 0.15) || rests == longRests && chance(seed, "auth for long rests", 0.6)
	p.JWT = p.Auth && chance(seed, "jwt", 0.25)
}

func (p *Plan) drawDistances(seed uint) {
	if p.Members > 1 {
		p.Lag = choose(seed, "lag", weights[time.Duration]{0: 12, 5 * ms: 3, 50 * ms: 1})
	}
	if !chance(seed, "far", 0.15) {
		return
	}
	p.RTT = choose(seed, "far rtt", weights[time.Duration]{60 * ms: 1, 200 * ms: 1, 600 * ms: 2})
	// clientv3 resumes one watch per round trip, and a contended lock takes about a dozen.
	p.App.Watches = min(p.App.Watches, 10)
	p.App.Deadline = max(p.App.Deadline, 25*p.RTT)
	p.ValueSize, p.App.MaxReceive = 0, 0 // gRPC's first windows are too small for them.
}

// isLast reports whether the official client is no longer at the target afterwards, so that a further fault
// there could hit only ours.
func (k Kind) isLast() bool {
	return k == Restart || k == RollingRestart || k == Replacement || k == NATForgets
}

func (p *Plan) drawEvents(seed uint) {
	kinds := p.possibleEvents()
	if len(kinds) == 0 {
		return
	}
	for i := range choose(seed, "events", weights[int]{0: 4, 1: 4, 2: 2}) {
		kind := choose(seed, fmt.Sprint("event ", i), kinds)
		event := Fault{Kind: kind, For: eventLengths[kind]}
		if kind.isLast() {
			p.Faults = append(slices.DeleteFunc(p.Faults, func(f Fault) bool { return f.Kind.isLast() }), event)
		} else {
			p.Faults = slices.Insert(p.Faults, 0, event)
		}
		if kind == GatewayRestart {
			p.ValueSize, p.App.MaxReceive = 0, 0 // clientv3 itself resumes the watches, with each backlog in one message.
			if p.RTT > ms {
				p.App.Watches = min(p.App.Watches, 10) // It resumes one per round trip, which must not outlast the run.
			}
		}
	}
}

var eventLengths = map[Kind]time.Duration{Snapshot: 3 * time.Second, GatewayRestart: 300 * ms, NATForgets: 13 * time.Second}

func (p Plan) possibleEvents() weights[Kind] {
	kinds := weights[Kind]{}
	if p.Members > 1 {
		kinds[Snapshot] = 2
	}
	if p.Auth {
		kinds[UsersChange], kinds[PasswordReset] = 3, 1
	}
	if p.Obstacle.PreventsConnections() {
		return kinds // The others end connections.
	}
	kinds[NATForgets] = 1
	if p.Members > 1 {
		kinds[RestartAndLead], kinds[RollingRestart], kinds[Replacement] = 2, 0.5, 1
	}
	if p.Entry == Gateway || p.Entry == GRPCGateway {
		kinds[GatewayRestart] = 2
	}
	return kinds
}

type restLength string

const (
	noRests    restLength = "none"
	shortRests restLength = "short" // Our client stops its checks, but tokens last.
	longRests  restLength = "long"
)

func (p *Plan) drawRests(seed uint, length restLength) {
	if length == noRests {
		return
	}
	lengths := weights[time.Duration]{0: 4, 20 * time.Second: 3, 70 * time.Second: 1}
	rests := make([]time.Duration, len(p.Faults)+1)
	for i := range rests {
		rests[i] = choose(seed, fmt.Sprint("rest ", i), lengths)
	}
	longest := weights[time.Duration]{20 * time.Second: 1, 70 * time.Second: 1}
	if length == longRests {
		longest = weights[time.Duration]{330 * time.Second: 8, 11 * time.Minute: 1, 18 * time.Minute: 0.5}
	}
	places := weights[int]{0: 1}
	for i := range rests {
		places[i]++
	}
	place := choose(seed, "place of the longest rest", places)
	rests[place] = choose(seed, "longest rest", longest)
	left := maxRest - rests[place]
	for i := range rests {
		if i != place {
			rests[i] = min(rests[i], left)
			left -= rests[i]
		}
	}
	for i := range p.Faults {
		p.Faults[i].Rest, p.Faults[i].AtRest = rests[i], chance(seed, fmt.Sprint("at rest ", i), 0.4)
	}
	p.FinalRest = rests[len(p.Faults)]
	p.Quiet = chance(seed, "quiet", 0.5)
	if every := choose(seed, "bursts", weights[time.Duration]{0: 3, 45 * time.Second: 1, 2 * time.Minute: 2}); every > 0 && every < rests[place] {
		p.Bursts = habit.Bursts{After: every, For: time.Second}
	}
	if p.Rest() >= longRest {
		p.Compaction = choose(seed, "automatic compaction", weights[time.Duration]{time.Minute: 1, 5 * time.Minute: 1})
		p.Members, p.App.Watches = min(p.Members, 3), min(p.App.Watches, 200)
	}
}

// Rest is how long the applications rest between the faults in all.
func (p Plan) Rest() time.Duration {
	total := p.FinalRest
	for _, f := range p.Faults {
		total += f.Rest
	}
	return total
}

// OutlivesTokens reports whether there comes a moment at which a member refuses to let the applications' first
// tokens create all their watches again.
func (p Plan) OutlivesTokens() bool {
	forgotten := !p.JWT && (p.Has(RollingRestart, RestartAndLead, Snapshot, Replacement, Outage) || p.Members == 1 && p.Has(Restart))
	return p.Auth && (p.Rest() >= TokenTTL || p.RevokesTokens() || forgotten)
}

// RevokesTokens reports whether an administrator takes something from the applications' first tokens.
func (p Plan) RevokesTokens() bool {
	return p.Has(PasswordReset) || p.Obstacle == PermissionRevoked || p.JWT && p.Has(UsersChange)
}

// Has reports whether the plan has a fault of any of the kinds.
func (p Plan) Has(kinds ...Kind) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool { return slices.Contains(kinds, f.Kind) })
}
