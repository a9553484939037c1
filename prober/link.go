package prober

import (
	"context"
	"net"
	"net/url"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// Reconnect is the reconnection backoff of the prober's connections. See [endpoint.ConnectParams].
var Reconnect = endpoint.ConnectParams()

// link is a connection of the prober's own, on which no large answer delays a check.
type link struct {
	conn *grpc.ClientConn

	mu     sync.Mutex
	raw    net.Conn // the newest
	closed bool
}

// connect returns the link to an address, which is dialled with the first call. The address
// travels beside the target, whose syntax has no room for the zone of an IPv6 address.
func (c Config) connect(address, serverName string) (*link, error) {
	if c.Credentials == nil {
		c.Credentials = insecure.NewCredentials()
	}
	l := &link{}
	r := manual.NewBuilderWithScheme("member")
	r.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: address, ServerName: serverName}}})
	var err error
	l.conn, err = grpc.NewClient("member:///"+url.PathEscape(serverName),
		grpc.WithResolvers(r),
		grpc.WithTransportCredentials(c.Credentials),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := c.dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return conn, l.keep(conn)
		}),
		grpc.WithConnectParams(Reconnect),
		// On Linux this also ends a connection on which bytes are lost for a second. TCP would
		// repeat them seconds after the network is whole again.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: time.Second}),
		grpc.WithInitialWindowSize(65535), // no pings that measure the bandwidth
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
	)
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (c Config) dial(ctx context.Context, address string) (net.Conn, error) {
	if c.Dial != nil {
		return c.Dial(ctx, address)
	}
	network, target := endpoint.Network(address)
	return new(net.Dialer).DialContext(ctx, network, target)
}

func (l *link) keep(conn net.Conn) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.raw = conn
	if l.closed {
		conn.Close()
		return net.ErrClosed
	}
	return nil
}

// close ends the raw connection first: gRPC would wait 5 s to say goodbye to a frozen member.
func (l *link) close() {
	l.mu.Lock()
	raw := l.raw
	l.closed = true
	l.mu.Unlock()
	if raw != nil {
		raw.Close()
	}
	l.conn.Close()
}
