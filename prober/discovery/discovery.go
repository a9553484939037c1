// Package discovery finds the members behind a client's endpoints, such as one DNS name or a load
// balancer, so that a prober can compare them.
//
// A survey (survey.go) asks addresses which member answers there. Pure functions interpret the
// answers (findings.go), choose one route to each member (plan.go) and explain what cannot be
// protected (warnings.go). The loop (loop.go) repeats the survey for all users in the process.
package discovery

import (
	"context"
	"log/slog"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/internal/share"
)

// Mode says when members other than the given endpoints are used.
type Mode int

const (
	// Auto uses them only if a given endpoint is shown to be shared: several members of one cluster
	// answer there, or advertise it. The address of one member keeps meaning that member. Connections
	// go only to the given endpoints, and to the addresses that their names resolve to.
	Auto Mode = iota
	// Always uses every member of the cluster, also at the client URLs that it advertises.
	Always
	// Off uses only the given endpoints, and opens no connection.
	Off
)

// Config says where to start and how to connect. Users with equal Endpoints, Mode, Identity, Login,
// Logger, NoPinning and Shims share one discovery.
type Config struct {
	Endpoints []prober.Endpoint
	Mode      Mode
	// Credentials secure every connection, whatever scheme a member advertises. Nil is plain text.
	Credentials credentials.TransportCredentials
	// Dial makes the connections. Nil is a plain [net.Dialer].
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Identity stands for Credentials, Dial and LookupHost, as in [prober.Config].
	Identity string
	// Login is used if etcd requires one for the member list.
	Login *membership.Login
	// Logger receives each warning and each change of members once. Nil is [slog.Default].
	Logger *slog.Logger
	// LookupHost resolves the names of Endpoints. Nil is [net.DefaultResolver], but only if Dial
	// makes TCP connections: the names behind a tunnel mean nothing to the local DNS.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// NoPinning is for users that cannot tell which member a connection leads to. They get a
	// warning instead of endpoints whose Member is set.
	NoPinning bool
	// Shims holds the addresses of shims by the address that their member advertises. They become the
	// Shim of that member's endpoint, however it is reached.
	Shims map[string]string
}

// Result is what is known at one moment. It is immutable.
type Result struct {
	// Endpoints are to be probed and used. Until members are discovered, they are the given ones.
	Endpoints []prober.Endpoint
	// Fallback holds the given endpoints that were replaced by the members behind them. They are
	// not to be probed, but remain a way into the cluster.
	Fallback []prober.Endpoint
	// Cluster is the cluster of the discovered members, or zero if only the given endpoints are used.
	Cluster  membership.ID
	Warnings []prober.Warning
}

func (c Config) usesTLS() bool { return share.UsesTLS(c.Credentials) }
