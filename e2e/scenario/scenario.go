package scenario

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Scenario is one thing that happens to a cluster.
type Scenario struct {
	Name  string
	About string        // what happens, one sentence
	Act   Act           //
	For   time.Duration // how long it lasts, unless Act takes its own time
	After time.Duration // how long to look on after the repair; 0: two seconds
	Quick bool          // played by "partition run quick"

	Members int // 0: three
	Shims   int // how many members have one; all: every one
	Needs   Need
	Data    int    // MB that the members hold
	Gateway Target // ours is the official client behind the gateway, which relays to this member first
	Client  string // with Gateway: another client instead, one of load.Others
	GRPC    bool   // with Gateway: it runs with --grpc, and spreads the streams over the members as our client does

	// What must hold, besides safety. Without any of these, nothing of ours waits longer than
	// Patience from the fault on, and the official client got stuck.
	Drained bool   // clients are told before: no call of ours fails
	Calm    bool   // there is nothing to leave: nothing of ours waits, and no connection is closed that the official client keeps
	Apart   bool   // the applications reach no member: all that is said of waiting and of leases holds from the repair on
	Writers int    // so many writers with a key of their own, instead of the usual load: no older value comes back
	Compare bool   // they write by a Txn that compares the mod revision
	Dropped bool   // nor with the official client: the shims see to it
	Revoked string // why etcd itself ends leases, so that no client could keep them

	Hits       Hits          // see [Stage.Aim]
	Before     time.Duration // how long the workload runs before the fault; at least a second
	ShimFlags  []string      // see [cluster.Config]
	Grey       bool          // the fault only slows things: failover is optional, and waits are compared with the official client's
	WritesWait bool          // the leader stalls but stays: writes in flight there must not be failed, so only they wait as under Grey
	MaxWait    time.Duration // replaces Patience
	SlowLeader SlowLeader    // what --move-slow-leader must do
	Exceptions []Exception   // to the rule that we are never worse than the official client

	LockRPCs     bool          // the workload also contends for locks by etcd's Lock and Campaign RPCs
	lockDeadline time.Duration // see [load.Config.LockDeadline]

	followersDrain bool // only the leader is left to get our calls, while the official client ignores a drain

	unsimulated limitation // why it shows nothing in virtual time, if it does not

	plan *draw.Plan // nil unless it comes from FromSeed
	seed uint
}

// Need is what a scenario needs that not every network has.
type Need string

// What scenarios can need.
const (
	Disks  Need = "disks that hang, so --network hosts"
	Resets Need = "connections that a shim can reset, so --network hosts"
	Delays Need = "packets that are late, so --network relay"

	SlowDisks Need = "slow disks, so Linux"
)

func (n Need) isMet(o Options) bool {
	if o.simulation != nil {
		return n != Resets
	}
	switch n {
	case Disks, Resets:
		return o.Hosts
	case Delays:
		return !o.Hosts
	case SlowDisks:
		return runtime.GOOS == "linux"
	}
	return true
}

// Supported returns the reason why the scenario cannot run with the options, or nil.
func (sc Scenario) Supported(o Options) error {
	_, otherLanguage := load.Others[sc.Client]
	switch {
	case !sc.Needs.isMet(o):
		return fmt.Errorf("needs %s", sc.Needs)
	case o.simulation != nil && sc.unsimulated != "":
		return fmt.Errorf("needs real processes: %s", sc.unsimulated)
	case sc.plan != nil && sc.plan.Obstacle == draw.ConnectionsRefused && o.Hosts:
		return errors.New("needs refused connections, so --network relay")
	case sc.plan != nil && sc.plan.Topology == cluster.DNS && o.simulation == nil && runtime.GOOS != "linux":
		return errors.New("needs a loopback address for each member, so Linux")
	case o.Topology == cluster.OnlyBalancer && (sc.usesRelay() || sc.Drained || sc.SlowLeader != 0):
		return errors.New("needs direct connections to the members, so another --topology")
	case otherLanguage && sc.LockRPCs:
		return fmt.Errorf("the workload for %s does not call Lock and Campaign", sc.Client)
	case otherLanguage && (o.TLS || o.Auth || o.Topology.Shared()):
		return fmt.Errorf("the workload for %s needs a list of endpoints without TLS or authentication", sc.Client)
	}
	return nil
}

// usesRelay reports whether our application is behind the gateway's TCP relay.
func (sc Scenario) usesRelay() bool { return sc.Gateway != nil && !sc.GRPC }

// Patience is how long anything of ours may wait after a fault, not counting an election.
const Patience = verdict.Patience

const all = 9 // of Shims: more than any cluster has members
