package client

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// Option configures [New] or [DialOptions]. Most programs need no option.
type Option func(*settings)

type settings struct {
	picker.Config
	logger *slog.Logger
	token  string
	dial   func(context.Context, string) (net.Conn, error)
}

// WithShims tells the client where the shims listen. A shim is an optional process that checks one member for all
// clients. Each key of addresses is an endpoint, or the client URL of a discovered member, and its value is the
// host:port of that member's shim. By default the client looks for a shim on port 2378 of each member's host, except
// behind a load balancer.
func WithShims(addresses map[string]string) Option {
	return func(s *settings) {
		s.Shims = make(map[string]string)
		for member, shim := range addresses {
			s.Shims[endpoint.DialAddress(member)] = endpoint.DialAddress(shim)
		}
	}
}

// WithNearest sends watches and serializable reads only to the members whose round-trip time is within 5 ms of the
// lowest. Use it if the members are in several regions. By default those calls are spread over all members.
func WithNearest() Option { return func(s *settings) { s.Nearest = true } }

// WithDiscovery makes the client use every member of the cluster, even if the endpoints name only some, and follow
// changes of the membership. The client may then connect to the client URLs that the members advertise, and to the
// shims on those hosts, which bypasses any load balancer. Use it only if those URLs lead to the same cluster from the
// client's host.
//
// By default the client discovers only members that share one of its endpoints, as behind a DNS name or a load
// balancer, and it does not connect to advertised URLs.
func WithDiscovery() Option { return func(s *settings) { s.Discovery = discovery.Always } }

// WithoutDiscovery makes the client treat each endpoint as one member, even if it is a DNS name or a load balancer
// with several members behind it.
func WithoutDiscovery() Option { return func(s *settings) { s.Discovery = discovery.Off } }

// WithLogger sets the logger for changes of a member's state, discovered members, warnings and the summary of each
// incident. The default is [slog.Default]; clientv3.Config.Logger gets only clientv3's own messages. A handler that
// blocks delays no call.
//
// A given logger also gets the members that are found and healthy at the start. The default logger gets those lines only at
// debug level, so a client on a healthy cluster prints nothing.
//
// Clients of one process with the same endpoints, credentials and options share their quorum checks. To keep that
// saving, give them all the same *slog.Logger.
func WithLogger(logger *slog.Logger) Option { return func(s *settings) { s.logger = logger } }

// WithStallTolerance sets about how long a member may leave its quorum checks unanswered, while another member passes
// them, before the client ejects it.
//
// An ejection can fail the writes in flight, so raise the tolerance if members often stall briefly. Reads and watches
// leave a member as soon as it is [Suspect], at any tolerance. Zero selects the default of 400 ms, and other values below
// 200 ms act as 200 ms. With a negative value, creating the client fails.
//
// With a tolerance of about a second or more, a partitioned member can end a stream that requires a leader before it is
// ejected. Add [WithCheckInterval] then, with which such a stream continues on another member.
func WithStallTolerance(tolerance time.Duration) Option {
	return func(s *settings) { s.StallTolerance = tolerance }
}

// WithCheckInterval sets how often the client checks a healthy member that carries one of its streams, while nothing is
// late. By default that is two to four times a second. Use a longer interval if the checks of many processes load the
// members. A watch on a partitioned member is then silent for up to that interval, plus about 0.4 s.
//
// A late call, [Health] and [Ready] still have the members checked at once, and writes and serializable reads keep their
// protection. Clients that share their checks get the shortest interval that any of them needs.
//
// Zero selects the default. With any other value below 250 ms or above 2 s, creating the client fails.
func WithCheckInterval(interval time.Duration) Option {
	return func(s *settings) { s.CheckInterval = interval }
}

// withCredentials passes on what dial options cannot see.
func withCredentials(cfg clientv3.Config) Option {
	return func(s *settings) { s.token, s.Identity = cfg.Token, tlsIdentity(cfg) }
}

// tlsIdentity is equal for clients whose TLS settings certainly are, so that they share their checks.
func tlsIdentity(cfg clientv3.Config) string {
	c := cfg.TLS
	if c == nil {
		if usesSystemRoots(cfg) {
			return "system roots"
		}
		return ""
	}
	// gRPC copies the configuration, so an application can change it from one client to the next.
	sum := sha256.New()
	fmt.Fprintf(sum, "%p %p %q %t", c, c.RootCAs, c.ServerName, c.InsecureSkipVerify)
	for _, chain := range c.Certificates {
		fmt.Fprintf(sum, " %x", chain.Certificate)
	}
	for _, option := range cfg.DialOptions {
		fmt.Fprintf(sum, " %p", option) // Any of them could bring other credentials.
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// usesSystemRoots reports whether a client without a TLS configuration certainly uses the default
// one. clientv3 goes by the first endpoint, and a dial option could bring other credentials.
func usesSystemRoots(cfg clientv3.Config) bool {
	if len(cfg.DialOptions) > 0 || len(cfg.Endpoints) == 0 {
		return false
	}
	first, err := endpoint.Parse(cfg.Endpoints[0])
	return err == nil && first.UsesTLS(false)
}

// WithDialer sets the function that opens all connections, including those for quorum checks. The default follows
// HTTPS_PROXY and NO_PROXY, as the official client does.
//
// The function must be safe for concurrent use: while an attempt hangs, the client starts another every two seconds.
func WithDialer(dial func(ctx context.Context, address string) (net.Conn, error)) Option {
	return func(s *settings) { s.dial = dial }
}
