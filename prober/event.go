package prober

import (
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/evidence"
	"github.com/quorumwise/quorumwise/prober/internal/identity"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// serial identifies a member within a machine. An endpoint that is removed and added again gets a new one, so that
// late results for the old one are discarded.
type serial int

// rpc is a kind of call that the machine can ask for.
type rpc string

const (
	rpcCheck     rpc = "check"      // A quorum check, answered by a checkResult.
	rpcStatus    rpc = "status"     // Answered by a statusResult.
	rpcList      rpc = "list"       // MemberList, answered by a listResult.
	rpcPing      rpc = "ping"       // A call that needs neither disk nor quorum, answered by a pingResult.
	rpcContact   rpc = "contact"    // A ping that only explains a failure, answered by a contactResult.
	rpcSlowCheck rpc = "slow-check" // A quorum check that counts in no round, answered by a slowCheckResult.
	rpcIdentify  rpc = "identify"   // A call that needs neither quorum nor login, answered by an identityResult.
	rpcRedial    rpc = "redial"     // The replacement of the connection, answered by a redialResult.
)

// request is an RPC for the I/O loop to start. Each is answered by exactly one event.
type request struct {
	rpc     rpc
	member  serial
	sent    time.Time
	timeout time.Duration
	cause   evidence.CheckCause // Why an rpcCheck is needed.
}

// lookupTimeout is for Status and MemberList, and leaves time for a login.
const lookupTimeout = 5 * time.Second

// redialTimeout leaves time for a name lookup whose first DNS server is down.
const redialTimeout = 10 * time.Second

// These requests have fixed timeouts.
var (
	lookupRequests = map[identity.Question]request{
		identity.AskStatus:   {rpc: rpcStatus, timeout: lookupTimeout},
		identity.AskMembers:  {rpc: rpcList, timeout: lookupTimeout},
		identity.AskIdentity: {rpc: rpcIdentify, timeout: timing.Ping},
		identity.AskAnew:     {rpc: rpcRedial, timeout: redialTimeout},
	}
	pingRequest      = request{rpc: rpcPing, timeout: timing.Ping}
	contactRequest   = request{rpc: rpcContact, timeout: timing.Ping}
	slowCheckRequest = request{rpc: rpcSlowCheck, timeout: 10 * time.Second} // Longer than etcd's own request timeout.
)

// output is what the machine asks of the I/O loop.
type output struct {
	endpoints   map[serial]Endpoint // The members to be connected to. Nil if they have not changed.
	requests    []request
	transitions []transition
	recovered   bool // An outage that was reported has ended.
	warnings    warn.Changes[Warning, Cause]
	snapshot    *Snapshot // Nil if nothing has changed.
	wakeAt      time.Time // When to call advance again, unless an event comes first.
	yields      bool      // See [evidence.Collector.Sleep].
}

// transition is a change of a member's state.
type transition struct {
	to Member
	// minor is the beginning or end of a suspicion, which is common under load, or of an outage, which is logged
	// once for all members. A member's first pass is never minor.
	minor bool
	// expected is a member's first pass, unless the log has already had a line about that member.
	expected bool
}

// event is something that the I/O loop has observed about one member.
type event interface{ isEvent() }

type checkResult struct {
	sent   time.Time
	report membership.Report // Has no IDs and no term if etcd denied the read, which it does after consensus.
	err    error
}

type statusResult identity.Status

type listResult struct {
	roster membership.Roster // Empty if the call failed.
}

type identityResult struct {
	report membership.Report // Empty if the call failed.
}

type redialResult struct{}

type pingResult struct{ answered bool }

type contactResult struct{ answered bool }

type slowCheckResult struct{ passed bool }

type heartbeat evidence.Heartbeat

// shimClosed says that a stream of heartbeats has ended.
type shimClosed struct{}

func (checkResult) isEvent()     {}
func (statusResult) isEvent()    {}
func (listResult) isEvent()      {}
func (pingResult) isEvent()      {}
func (contactResult) isEvent()   {}
func (identityResult) isEvent()  {}
func (slowCheckResult) isEvent() {}
func (heartbeat) isEvent()       {}
func (shimClosed) isEvent()      {}
func (redialResult) isEvent()    {}
