package client

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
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
// members that are added, removed or replaced. By default this happens only for an endpoint that
// several members share, such as a DNS name with several addresses or a load balancer.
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

// withCredentials passes on what dial options cannot see. Clients with the same TLS configuration
// get the same identity, so that they share their checks.
func withCredentials(cfg clientv3.Config) Option {
	return func(s *settings) {
		s.token = cfg.Token
		if cfg.TLS != nil {
			s.Identity = fmt.Sprintf("%p", cfg.TLS)
		} else if usesSystemRoots(cfg) {
			s.Identity = "system roots"
		}
	}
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

// dialers tells clients with dialers of their own apart: they share nothing.
var dialers atomic.Int64

// WithDialer replaces the dialer of all connections. The default connects directly or through HTTPS_PROXY.
// While a call of dial has not returned, another one starts every two seconds.
func WithDialer(dial func(ctx context.Context, address string) (net.Conn, error)) Option {
	return func(s *settings) {
		s.dial = dial
		s.Identity = fmt.Sprintf("dialer %d", dialers.Add(1))
	}
}
