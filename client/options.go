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

// Option is a setting that most programs do not need.
type Option func(*settings)

type settings struct {
	picker.Config
	logger *slog.Logger
	token  string
	dial   func(context.Context, string) (net.Conn, error)
}

// WithShims sets the addresses of shims, by endpoint or by the client URL of a discovered member.
// The default is port 2378 on the member's host.
func WithShims(addresses map[string]string) Option {
	return func(s *settings) {
		s.Shims = make(map[string]string)
		for member, shim := range addresses {
			s.Shims[endpoint.DialAddress(member)] = endpoint.DialAddress(shim)
		}
	}
}

// WithNearest is for members in several regions: watches and serializable reads go to those that are at most 5 ms
// farther than the nearest. The default spreads them over all members.
func WithNearest() Option { return func(s *settings) { s.Nearest = true } }

// WithDiscovery uses every member of the cluster, even if the endpoints name only some, and follows
// members that are added, removed or replaced. It allows connections to the client URLs that members
// advertise and to the shims there, past any load balancer. By default the client connects only to its
// endpoints, and to the addresses that their names resolve to.
func WithDiscovery() Option { return func(s *settings) { s.Discovery = discovery.Always } }

// WithoutDiscovery connects only to the given endpoints, and treats each as one member.
func WithoutDiscovery() Option { return func(s *settings) { s.Discovery = discovery.Off } }

// WithLogger sets the logger for member states, discovered members and warnings. The default is
// [slog.Default]. Clients share their checks only if they have the same logger.
func WithLogger(logger *slog.Logger) Option { return func(s *settings) { s.logger = logger } }

// WithStallTolerance sets how long a member may stall, while another one works, before the client
// fails over. Zero is the default of 400 ms, values below 200 ms act as 200 ms, and a negative value
// makes the creation of the client fail.
func WithStallTolerance(tolerance time.Duration) Option {
	return func(s *settings) { s.StallTolerance = tolerance }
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

// WithDialer replaces the dialer of all connections. The default connects directly or through HTTPS_PROXY.
// While a call of dial has not returned, another one starts every two seconds.
func WithDialer(dial func(ctx context.Context, address string) (net.Conn, error)) Option {
	return func(s *settings) { s.dial = dial }
}
