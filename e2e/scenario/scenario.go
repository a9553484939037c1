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

// Scenario describes a fault, the deployment in which it is injected, and the expected behavior. Name and Act are
// required, and all boolean options are off by default.
//
// Every scenario checks safety. By default, it also expects a failover: no quorumwise worker may wait longer than
// [Patience], and the run is inconclusive unless the official client does. Drained, Calm, Apart, Grey, WritesWait and
// MaxWait change that expectation.
type Scenario struct {
	// Name identifies the scenario on the command line and in file names.
	Name string
	// About describes the fault for lists and reports.
	About string
	// Act injects the fault.
	Act Act
	// For is the time between the return of Act and the healing of the fault. It can be zero if Act itself waits.
	For time.Duration
	// After is how long the workload continues after the fault is healed. The default and minimum is 2 s.
	After time.Duration
	// Quick includes the scenario in "partition run quick".
	Quick bool

	// Members is the number of members. The default is 3.
	Members int
	// Shims is the number of members that have a shim, and may exceed Members. The default is none.
	Shims int
	// Needs, if set, is a capability without which the scenario is skipped.
	Needs Need
	// Data is the number of megabytes that are written to etcd before the workload starts. The default is none.
	Data int
	// Gateway, if set, tests the gateway instead of the library: the application [load.Ours] uses the official client
	// behind a gateway. The function chooses the member that the TCP relay prefers, except that with Writers the relay
	// prefers the leader.
	Gateway Target
	// Client, if set, is a key of [load.Others] that replaces the official client in both applications. It applies only
	// with Gateway.
	Client string
	// GRPC runs the Gateway with --grpc instead of as a TCP relay. It then spreads streams over the members as the
	// library does.
	GRPC bool

	// Drained marks planned maintenance, which is announced to the clients. No quorumwise call may fail.
	Drained bool
	// Calm marks a fault that needs no failover by quorumwise, such as a leadership transfer or a crash. Its workers
	// may wait at most [Patience] longer than the official client's, and it may not lose more established connections.
	Calm bool
	// Apart marks a fault that partitions the applications from all members. Waits are measured from the end of the
	// fault, and leases need not survive if the official client's do not.
	Apart bool
	// Writers, if positive, replaces the standard workload with this number of writers, which reveal late writes. See
	// [load.Config.Writers].
	Writers int
	// Compare makes the Writers use a compare-and-swap on the key's mod revision instead of a Put.
	Compare bool
	// Dropped expects the shims to drop late writes, so that even the official client has none that it abandoned during
	// the fault.
	Dropped bool
	// Revoked, if set, explains why etcd itself revokes leases in this scenario. No client can prevent that, so those
	// losses are excused.
	Revoked string

	// Hits says whether the fault is aimed at the leader or a follower. The default is neither. See [Stage.Aim].
	Hits Hits
	// Before is how long the workload runs before the fault. The default and minimum is 1 s.
	Before time.Duration
	// ShimFlags are extra flags for each shim, as in [cluster.Config.ShimFlags].
	ShimFlags []string
	// Grey marks a gray failure, which only slows the cluster or network down. Failover is optional, and quorumwise may
	// wait at most [Patience] longer than the official client.
	Grey bool
	// WritesWait marks a fault in which the leader stalls but keeps its leadership. Writes in flight must wait instead
	// of failing, so writes and locks may wait [Patience] longer than the official client. Reads and watches must still
	// fail over.
	WritesWait bool
	// MaxWait, if set, replaces [Patience] as the limit for quorumwise's waits.
	MaxWait time.Duration
	// SlowLeader, if set, runs the shims with --move-slow-leader and says what they must do.
	SlowLeader SlowLeader
	// Exceptions lists the losses that this scenario exempts from the design goal that quorumwise is never worse than
	// the official client.
	Exceptions []Exception

	// LockRPCs adds workers that contend for locks with etcd's Lock and Campaign RPCs.
	LockRPCs     bool
	lockDeadline time.Duration // see [load.Config.LockDeadline]

	profile load.Profile // see [load.Config.Profile]

	followersDrain bool // only the leader is left to get our calls, while the official client ignores a drain

	unsimulated limitation // why it shows nothing in virtual time, if it does not

	life draw.Life // what happens to the cluster between the workload and the recovery check

	plan *draw.Plan // nil unless it comes from FromSeed
	seed uint
}

// Need is a capability that a scenario requires of its network or operating system. Its value is the text that explains
// why the scenario was skipped.
type Need string

// These are the capabilities that a scenario can require.
const (
	// Disks is the ability to block a member's disk writes. It needs [Options.Hosts].
	Disks Need = "disks that hang, so --network hosts"
	// Resets is the ability of a shim to reset its member's peer connections. It needs [Options.Hosts].
	Resets Need = "connections that a shim can reset, so --network hosts"
	// Delays is the ability to add network latency. It is not available with [Options.Hosts].
	Delays Need = "packets that are late, so --network relay"

	// SlowDisks is the ability to add disk latency. It needs Linux.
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

// Patience is the default time limit for a failover, 2 s. It limits how long a quorumwise worker may go without a
// success, not counting leaderless time.
const Patience = verdict.Patience

const all = 9 // of Shims: more than any cluster has members
