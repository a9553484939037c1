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

// DefaultStallTolerance is how long a member may stall before it is ejected, unless [Config] says otherwise.
const DefaultStallTolerance time.Duration = timing.StallTolerance // 400 ms

// Endpoint is one member to check.
type Endpoint struct {
	Address    string // The address as gRPC dials it.
	ServerName string // The name that the certificate must have.
	Shim       string // The address of its shim. The default is port 2378 of the same host, and then Address.
	// Member is set if Address is a load balancer. The prober then redials until this member answers, and by default
	// looks only for a shim inside it. Several endpoints can have the same Address with different Members.
	Member membership.ID
	// Cluster is set if Address was discovered, and could pass to another cluster as pod addresses do. A connection
	// then carries no credentials until it has answered with this ID.
	Cluster membership.ID
}

// Config says which members to check, and how to reach them.
type Config struct {
	Endpoints   []Endpoint
	Credentials credentials.TransportCredentials                // The default is plain text.
	Dial        func(context.Context, string) (net.Conn, error) // The default is a [net.Dialer].
	// Identity stands for Credentials and Dial when configurations are compared: only equal ones share a prober.
	// If it is empty, Credentials themselves are compared.
	Identity string
	// Login is needed to learn the leader where etcd requires authentication and no shim names it.
	Login *membership.Login
	// Logger receives state changes and warnings. The default is [slog.Default].
	Logger *slog.Logger
	// StallTolerance is how long a member may fail checks that another one passes before it becomes [Unhealthy].
	// Zero means [DefaultStallTolerance]. Values below 200 ms act as 200 ms.
	StallTolerance time.Duration
	// SlowChecks keeps one check with a long timeout in flight on each unhealthy member, see [Member.SlowPass].
	SlowChecks bool
}

// sortedEndpoints returns a copy without duplicates, in the order of the addresses.
func sortedEndpoints(endpoints []Endpoint) []Endpoint {
	return slices.Compact(slices.SortedFunc(slices.Values(endpoints), func(a, b Endpoint) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Member, b.Member))
	}))
}
