// Package discovery is for users of package prober, and finds the individual etcd members behind a client's endpoints.
// A client that is given one DNS name or load balancer needs them to check each member and to fail over. Most programs
// need only package [github.com/quorumwise/quorumwise/client], which runs discovery for them.
//
// To use it with a prober of your own, call [Open], and pass the Endpoints of each new [Handle.Result] to
// [prober.Handle.SetEndpoints]. Discovery repeats in the background until [Handle.Close]. Pass the prober's snapshots
// to [Handle.Observe], so that it repeats sooner when a member fails.
//
// This package is a building block without a promise of compatibility.
package discovery

// A survey (survey.go) asks addresses which member answers there. Pure functions interpret the
// answers (findings.go), choose one route to each member (plan.go) and explain what cannot be
// protected (warnings.go). The loop (loop.go) repeats the survey for all users in the process.

import (
	"context"
	"log/slog"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/internal/share"
)

// Mode selects when members that are not listed in [Config.Endpoints] are used.
type Mode int

const (
	// Auto, the default, uses the members behind an endpoint only if several members of one cluster answer at that
	// endpoint or advertise it. The address of a single member leads to no others. Connections go only to the
	// configured endpoints, and to the addresses that their names resolve to.
	Auto Mode = iota
	// Always uses every member of the cluster, and may also connect to the client URLs in etcd's member list.
	Always
	// Off uses only the configured endpoints. Discovery then opens no connections.
	Off
)

// Config says where discovery starts and how it connects. Handles with equal Endpoints, Mode, Identity, Login, Logger,
// NoPinning and Shims share one discovery.
type Config struct {
	// Endpoints are the addresses from which discovery starts. Each can lead to one member or to several.
	Endpoints []prober.Endpoint
	// Mode selects when other members are used. The default is [Auto].
	Mode Mode
	// Credentials secure every connection, whatever scheme a member advertises. Nil is plain text.
	Credentials credentials.TransportCredentials
	// Dial makes the connections. Nil is a plain [net.Dialer].
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Identity is a label for Credentials, Dial and LookupHost. [Open] compares this label instead of those fields.
	// If it is empty, Open compares Credentials and ignores the two functions. See [prober.Config.Identity].
	Identity string
	// Login authenticates the MemberList call if etcd requires that. Nil means no credentials.
	Login *membership.Login
	// Logger receives each warning and each change of members once. Nil is [slog.Default], which gets the first
	// members only as a debug message.
	Logger *slog.Logger
	// LookupHost resolves the host names in Endpoints. If it is nil, [net.DefaultResolver] is used, but only if Dial
	// returns TCP connections, because the local DNS does not apply to names behind a tunnel.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// NoPinning is for callers, such as a TCP relay, that cannot redial a load balancer until they reach a particular
	// member. They get a warning instead of endpoints with [prober.Endpoint.Member] set. It is false by default.
	NoPinning bool
	// Shims maps the address that a member advertises to the address of its shim. Discovery copies the value to
	// [prober.Endpoint.Shim], even if it reaches the member at another address. The map may be nil.
	Shims map[string]string
}

// Result is what discovery has found so far. Callers share it, and must not modify it.
type Result struct {
	// Endpoints are the endpoints to check and to send calls to. Until members are discovered, they are the configured
	// ones.
	Endpoints []prober.Endpoint
	// Fallback holds the configured endpoints that were replaced by the members behind them. Do not give them to a
	// prober. They can still take calls when no discovered member is usable.
	Fallback []prober.Endpoint
	// Cluster is the cluster ID of the discovered members, or zero if only the configured endpoints are used.
	Cluster membership.ID
	// Warnings explains why failover cannot work with these endpoints. It is empty if discovery has found no problem.
	Warnings []prober.Warning
	// HasPendingWarning is true while a restart could still explain every problem. Warnings is then empty.
	HasPendingWarning bool
}

func (c Config) usesTLS() bool { return share.UsesTLS(c.Credentials) }
