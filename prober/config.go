package prober

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// DefaultStallTolerance is the default of [Config.StallTolerance], 400 ms.
const DefaultStallTolerance time.Duration = timing.StallTolerance

// Endpoint describes how to reach one member.
type Endpoint struct {
	// Address is the address that gRPC dials: host:port, or "unix:" and a path. It is required.
	Address string
	// ServerName is the name that the member's TLS certificate must have. The default is the host of Address.
	ServerName string
	// Shim is the address of the member's shim. By default the prober looks for a shim on port 2378 of the member's
	// host, and then at Address for an embedded shim, which is one that runs inside etcd's own process.
	Shim string
	// Member selects one member behind a load balancer. The prober redials Address until it reaches that member, and
	// looks only for an embedded shim unless Shim is set. Several endpoints can have the same Address and differ in
	// Member. Zero accepts whichever member answers.
	Member membership.ID
	// Cluster is the cluster ID that the member must report before the prober sends it a password or token. Discovery
	// sets it because an address, such as a pod's, can be reassigned to another cluster. Zero skips this test.
	Cluster membership.ID
}

// Config says which members to check, and how to reach them.
type Config struct {
	// Endpoints lists the members to check. It takes at least two for the prober to eject one.
	Endpoints []Endpoint
	// Credentials secure the connections to members and shims. Nil means plain text.
	Credentials credentials.TransportCredentials
	// Dial opens a connection to an address. Nil means a [net.Dialer].
	Dial func(context.Context, string) (net.Conn, error)
	// Identity is a label for Credentials and Dial. [Open] compares it instead of those fields to decide whether two
	// configurations can share a prober. If it is empty, Open compares Credentials and ignores Dial. So give different
	// labels to dialers that reach different servers by the same address.
	Identity string
	// Login authenticates the prober's calls. Quorum checks work without it. If etcd requires authentication, the
	// prober needs either a Login or a shim to learn who the leader is. Nil means no credentials.
	Login *membership.Login
	// Logger receives state changes, warnings and the summaries of incidents. The default is [slog.Default]. A handler
	// that blocks delays no check. If Logger is nil, the first pass of each member is only a debug message.
	Logger *slog.Logger
	// StallTolerance is how long a member may fail checks that another one passes before it becomes [Unhealthy].
	// Zero means [DefaultStallTolerance]. Values below 200 ms act as 200 ms.
	StallTolerance time.Duration
	// SlowChecks keeps an extra quorum check with a timeout of 10 s in flight on each unhealthy member, to tell a slow
	// member from a partitioned one. [Member.SlowPass] has the result. It is off by default.
	SlowChecks bool
}

// sortedEndpoints returns a copy without duplicates, in the order of the addresses.
func sortedEndpoints(endpoints []Endpoint) []Endpoint {
	return slices.Compact(slices.SortedFunc(slices.Values(endpoints), func(a, b Endpoint) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Member, b.Member))
	}))
}
