package route

import (
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/prober"
)

// Topology is the state of a client's connections and of their members at one moment.
type Topology struct {
	Conns    []*Conn
	States   map[*Conn]balancer.State // A connection that is not verified shows as connecting.
	Healths  map[*Conn]prober.Member
	Overall  balancer.State // It is for calls that find no member connected.
	Nearest  bool           // Watches and serializable reads go to the nearest members.
	Snapshot *prober.Snapshot
}
