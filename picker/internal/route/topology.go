package route

import (
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// Topology is the state of a client's connections and of their members at one moment.
type Topology struct {
	Conns     []ConnState
	Overall   balancer.State // It is for calls that find no member connected.
	Nearest   bool           // Watches and serializable reads go to the nearest members.
	Snapshot  *prober.Snapshot
	Report    Report
	Incidents *incident.Log

	// Further has the Conns and the Overall state of each group that [Loop.PlanGroups] has asked for.
	Further map[GroupID]Topology
	// OnShortage asks for a step if streams wait for a further group, and must not block. It is nil unless the policy may open any.
	OnShortage func()

	HasCheckInterval bool // See [Demand.CheckInterval].
}

// ConnState is the state of one connection.
type ConnState struct {
	Conn         *inflight.Conn
	State        balancer.State // One that is not verified shows as connecting.
	Health       prober.Member
	ListedFirst  bool      // Its address is the first of the client's endpoints.
	Stalled      bool      // It has missed a ping that another connection has answered, but may well recover.
	Unresponsive bool      // It counts as lost because it answers no ping, whatever the checks say about its member.
	Answered     time.Time // When it answered a ping that the others were sent too, if that is over a second ago. Else zero.
}
