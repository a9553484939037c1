package client

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/quorumwise/quorumwise/picker"
)

// Option is a setting that most programs do not need.
type Option func(*settings)

type settings struct {
	picker.Config
	dial func(context.Context, string) (net.Conn, error)
}

// WithShims tells where the shims of members are, by endpoint as in clientv3.Config. The default is
// port 2378 on the member's host.
func WithShims(addresses map[string]string) Option {
	return func(s *settings) {
		s.Shims = make(map[string]string)
		for endpoint, address := range addresses {
			s.Shims[dialled(endpoint)] = dialled(address)
		}
	}
}

// WithNearest is for members in several regions: watches and serializable reads go to those that are at most 5 ms
// farther than the nearest. The default spreads them over all members.
func WithNearest() Option { return func(s *settings) { s.Nearest = true } }

// dialled is an endpoint as clientv3 has gRPC dial it.
func dialled(endpoint string) string {
	if path, ok := strings.CutPrefix(endpoint, "unixs:"); ok {
		return "unix:" + path
	}
	if u, err := url.Parse(endpoint); err == nil && strings.HasPrefix(u.Scheme, "http") {
		return u.Host
	}
	return endpoint
}

// dialers tells clients with dialers of their own apart: they share nothing.
var dialers atomic.Int64

// WithDialer replaces the dialer of all connections. The default is a plain [net.Dialer]; neither uses
// the proxy of the environment.
func WithDialer(dial func(ctx context.Context, address string) (net.Conn, error)) Option {
	return func(s *settings) {
		s.dial = dial
		s.Identity = fmt.Sprintf("dialer %d", dialers.Add(1))
	}
}
