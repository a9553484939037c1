package twin

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// plan is all that a seed draws.
type plan struct {
	deployment
	habits wire.Habits
	steps  []step

	incidentFlags []string // What its incident needs of etcd.
}

// deployment is the same on both sides, except for what stands between the client and the members.
type deployment struct {
	entry   entry
	members int
	shims   bool
	tls     tlsMode
	tokens  tokenKind
	user    user

	rtt time.Duration // Between the members and the host of the client and its gateway.
	lag time.Duration // Of one follower, in each direction. The direct connection goes to another member.
	// atLeader puts the direct connection at the leader, instead of a follower.
	atLeader bool

	progressInterval time.Duration // How often etcd notifies the quiet watches that have asked for it.
}

// entry is the part of quorumwise that is compared.
type entry string

const (
	viaGateway entry = "the gateway"
	// viaLibrary makes the calls on the connection of a clientv3, so the habits on the wire are those of grpc-go.
	viaLibrary entry = "the library"
)

type tlsMode string

const (
	noTLS         tlsMode = "no TLS"
	tlsAtEtcd     tlsMode = "TLS only at etcd"
	tlsEverywhere tlsMode = "TLS at etcd and the gateway"
)

type tokenKind string

const (
	noPasswords  tokenKind = "no passwords"
	simpleTokens tokenKind = "simple tokens"
	jwt          tokenKind = "JWT"
)

// tokenTTL is longer than all short pauses of a program together, and shorter than a long one. No step therefore comes
// near the moment at which a token expires.
const tokenTTL = 2 * time.Minute

type user struct{ name, password string }

var (
	appUser  = user{cluster.AppUser, cluster.AppPassword}
	rootUser = user{cluster.RootUser, cluster.RootPassword}
	// limitedUser has permissions only for [limitedPrefix].
	limitedUser = user{"limited", "limited-password"}
)

const limitedPrefix = "a/"

// dice draws the parts of a plan.
type dice struct{ *rand.Rand }

// newDice has a random stream for each part, so that a change in one leaves the others of a seed as they were.
func newDice(seed, part uint64) dice { return dice{rand.New(rand.NewPCG(seed, part))} }

func (d dice) chance(probability float64) bool { return d.Float64() < probability }

// oneOf gives each choice the same weight. A choice can be listed several times.
func oneOf[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

// orZero returns the value with the given probability.
func orZero[T any](d dice, probability float64, value T) (chosen T) {
	if d.chance(probability) {
		chosen = value
	}
	return chosen
}

func drawPlan(seed uint64) plan {
	p := plan{deployment: drawDeployment(newDice(seed, 1))}
	p.habits = wire.Draw(newDice(seed, 2).Rand, p.tls == tlsEverywhere)
	if p.tls != noTLS {
		p.habits = p.habits.WithoutOrigin()
	}
	if p.entry == viaLibrary {
		p.habits = wire.Habits{Model: "clientv3", API: wire.GRPC, Version: wire.HTTP2, Connections: wire.OneConnection, Usage: p.habits.Usage}
		p.habits.Usage.TokenHeader = "token"
		p.habits.Usage.HalfClosesEnded = false // In grpc-go, the reader must not half-close while the program may send.
	}
	p.steps = drawSteps(newDice(seed, 3), p)
	if d := newDice(seed, 4); p.members > 1 && d.chance(0.4) {
		p.steps = append(p.steps, drawOutage(d, p)...)
		return p
	}
	if i, isDrawn := drawIncident(newDice(seed, 5), p); isDrawn && p.members > 1 && p.entry == viaGateway {
		p.steps, p.incidentFlags = append(p.steps, i.step), i.etcdFlags
	}
	return p
}

func drawDeployment(d dice) deployment {
	const ms = time.Millisecond
	dep := deployment{
		entry: viaGateway, members: oneOf(d, 1, 3, 3, 3, 3, 3, 3, 5), shims: d.chance(0.15),
		tls:    oneOf(d, noTLS, noTLS, tlsAtEtcd, tlsEverywhere, tlsEverywhere),
		tokens: oneOf(d, noPasswords, noPasswords, simpleTokens, jwt), user: oneOf(d, appUser, appUser, rootUser, limitedUser),
		rtt: oneOf(d, 0, 0, 2*ms, 20*ms), lag: oneOf(d, 0, 0, 5*ms), atLeader: d.chance(0.5),
	}
	if d.chance(0.1) {
		dep.entry = viaLibrary
	}
	if dep.members == 1 {
		dep.lag, dep.atLeader = 0, true
	}
	dep.progressInterval = oneOf(d, defaultProgressInterval, defaultProgressInterval, shortProgressInterval)
	return dep
}

func (p plan) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "Through %s; %d members; shims: %t; %s; %s", p.entry, p.members, p.shims, p.tls, p.tokens)
	if p.tokens != noPasswords {
		fmt.Fprintf(&text, " as %s", p.user.name)
	}
	fmt.Fprintf(&text, "; progress every %v", p.progressInterval)
	fmt.Fprintf(&text, "; RTT %v; a follower lags by %v; direct to the leader: %t\nHabits: %v\n", p.rtt, p.lag, p.atLeader, p.habits)
	for i, s := range p.steps {
		fmt.Fprintf(&text, "%3d  %.200s\n", i, s.name)
	}
	return text.String()
}
