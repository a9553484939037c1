package draw

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// abandonedStreams is more than the gateway allows on one connection.
const abandonedStreams = 10_100

// longFault outlasts the time in which Health has to notice it, and the interval of most questions.
const longFault = 22 * time.Second

// drawHabits draws what the applications of a simulated seed do besides their standard work.
func (p *Plan) drawHabits(seed uint) {
	h := habit.Set{
		STM:       chance(seed, "stm", 0.3),
		Ordering:  chance(seed, "ordering", 0.2),
		ReadBack:  chance(seed, "read back", 0.2),
		ReadPause: choose(seed, "read pause", weights[time.Duration]{0: 4, 2 * time.Second: 1, 15 * time.Second: 1}),
	}
	// The TCP relay closes the connection of a waiting call, after which only a new lease is safe.
	h.LockRPCs = p.Entry != Gateway && chance(seed, "lock rpcs", 0.25)
	if h.LockRPCs {
		h.LockDeadline = choose(seed, "lock deadline", weights[time.Duration]{0: 1, 1300 * ms: 1, 3 * time.Second: 1})
		h.Haste = drawLockHaste(seed, h.LockDeadline)
	}
	// Without a rest, a seed is over after one rare call.
	if p.Rest() > 0 && chance(seed, "rare calls", 0.9) {
		h.Rare = habit.RareCalls{
			Every:    choose(seed, "rare calls every", weights[time.Duration]{3 * time.Second: 1, 7 * time.Second: 2, 16 * time.Second: 1, time.Minute: 1}),
			Deadline: choose(seed, "rare deadline", weights[time.Duration]{1000 * ms: 2, 1500 * ms: 1}),
			Writes:   chance(seed, "rare writes", 0.7),
		}
	}
	if isLibrary := p.Entry == New || p.Entry == DialOptions; isLibrary && chance(seed, "health", 0.7) {
		h.Health = habit.Questions{
			Every: choose(seed, "health every", weights[time.Duration]{time.Second: 2, 10 * time.Second: 2, time.Minute: 1}),
			Idle:  chance(seed, "health of an idle client", 0.5),
		}
	}
	// A client that cannot log in again loses its streams with the gateway, whatever the gateway does.
	hopeless := p.Has(GatewayRestart) && p.OutlivesTokens()
	if p.Entry == GRPCGateway && !hopeless && chance(seed, "stubs", 0.75) {
		h.Stubs = p.drawStubs(seed)
	}
	p.Habits = h
	if asksOrWaits := h.Health.Every > 0 || h.Stubs.Exist(); asksOrWaits && chance(seed, "long fault", 0.15) {
		p.prolongFault()
	}
}

// drawLockHaste has times of a millisecond, which end a call between two of its requests to a near cluster, and longer
// ones, which do so in a fault or at a distance.
func drawLockHaste(seed uint, lockDeadline time.Duration) habit.LockHaste {
	haste := habit.LockHaste{UnlockDeadline: choose(seed, "unlock deadline", weights[time.Duration]{0: 2, ms: 1, 300 * ms: 1})}
	if lockDeadline > 0 {
		haste.Overlap = choose(seed, "lock overlap", weights[time.Duration]{0: 3, ms: 1, 50 * ms: 1, 600 * ms: 1})
		haste.NoPause = haste.Overlap == 0 && chance(seed, "no pause after a lock deadline", 0.5)
	}
	return haste
}

// prolongFault makes the first fault long that can last. Few of those that [From] draws are long enough to tell an
// answer that is late from one that never comes.
func (p *Plan) prolongFault() {
	lasting := []Kind{Stall, StallAll, NetworkGone, Partition, Restart}
	if i := slices.IndexFunc(p.Faults, func(f Fault) bool { return slices.Contains(lasting, f.Kind) }); i >= 0 {
		p.Faults[i].For = longFault
	}
}

func (p Plan) drawStubs(seed uint) habit.Stubs {
	stubs := habit.Stubs{
		HalfClose: chance(seed, "half-close", 0.4),
		ReadBack:  chance(seed, "stubs read back", 0.4),
		Hasty:     chance(seed, "hasty requests", 0.2),
		Abandoned: choose(seed, "abandoned streams", weights[int]{0: 20, 100: 4, abandonedStreams: 1}),
	}
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	for api := p.drawAPI(seed, stubs); stubs.Wire.API != api || !p.suits(stubs); {
		stubs.Wire = wire.Draw(random, p.TLS)
	}
	if p.TLS && p.Entry == GRPCGateway {
		stubs.Wire = stubs.Wire.WithoutOrigin()
	}
	return stubs
}

// drawAPI gives JSON half of the seeds in which some of its habits suit. Without TLS it has only HTTP/1, which keeps
// opening connections.
func (p Plan) drawAPI(seed uint, stubs habit.Stubs) wire.API {
	canUseJSON := stubs.Abandoned == 0 && (p.TLS || !p.Obstacle.PreventsConnections())
	if canUseJSON && chance(seed, "json", 0.5) {
		return wire.JSON
	}
	return wire.GRPC
}

// etcdMinPing is the default of --grpc-keepalive-min-time, which etcd enforces only without TLS.
const etcdMinPing = 5 * time.Second

// suits reports whether such clients work on a connection to a member until the first fault. If they did not, the losses
// of the references would excuse all of ours.
func (p Plan) suits(stubs habit.Stubs) bool {
	h := stubs.Wire
	keepsConnections := h.Version == wire.HTTP2 && h.Connections == wire.OneConnection && h.Usage.Login != wire.LoginElsewhere
	switch {
	case p.Obstacle.PreventsConnections() && !keepsConnections:
		return false
	case !p.TLS && h.Ping > 0 && h.Ping < etcdMinPing:
		return false
	case stubs.Abandoned > 0: // The streams pile up on one connection, and each is cancelled after its first response.
		return keepsConnections && h.IsDuplex()
	}
	return true
}

// describeHabits returns a list for the description of a plan, which is empty if there are none.
func describeHabits(h habit.Set) string {
	stubs := list(h.Stubs.Wire.String(), when(h.Stubs.HalfClose, "half-closed watches"),
		when(h.Stubs.ReadBack, "reads after writes"), when(h.Stubs.Hasty, "requests before `created`"),
		when(h.Stubs.Abandoned > 0, fmt.Sprint(h.Stubs.Abandoned, " abandoned streams")))
	rareCall := "Get"
	if h.Rare.Writes {
		rareCall = "Put"
	}
	return list(when(h.STM, "STM"), when(h.Ordering, "ordering"), when(h.ReadBack, "reads at the revision just written"),
		when(h.LockRPCs, "Lock and Campaign"+when(h.LockDeadline > 0, fmt.Sprintf(" that are repeated every %g s", h.LockDeadline.Seconds()))+
			when(h.Haste.NoPause, " without a pause")+when(h.Haste.Overlap > 0, fmt.Sprint(" less an overlap of ", h.Haste.Overlap))),
		when(h.Haste.UnlockDeadline > 0, fmt.Sprint("Unlock and Resign that are repeated after ", h.Haste.UnlockDeadline)),
		when(h.LargeReadSize > 0, fmt.Sprintf("Gets of %d kB at a fixed rate", h.LargeReadSize/1000)),
		when(h.ReadPause > 0, fmt.Sprintf("a reader that pauses for %g s", h.ReadPause.Seconds())),
		when(h.Rare.Every > 0, fmt.Sprintf("a client with one %s of %g s every %g s", rareCall, h.Rare.Deadline.Seconds(), h.Rare.Every.Seconds())),
		when(h.Health.Every > 0, fmt.Sprintf("Health%s every %g s", when(h.Health.Idle, " of an idle client"), h.Health.Every.Seconds())),
		when(h.Stubs.Exist(), "clients on raw stubs ("+stubs+")"))
}
