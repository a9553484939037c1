package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

var errReconnect = errors.New("the connection to the member was lost")

// connection is a gRPC channel for a few calls to one address.
type connection struct {
	*grpc.ClientConn
	endpoint endpoint.Endpoint
	creds    pinnableCredentials
}

// open returns when the first attempt to connect has ended. If that has failed, the next call returns the cause.
func open(ctx context.Context, config Config, e endpoint.Endpoint) (*connection, error) {
	creds, err := config.Dialer.Source.ClientCredentials(config.Dialer.UsesTLS(e))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e, err)
	}
	conn := &connection{endpoint: e, creds: pinnableCredentials{creds, new(atomic.Bool)}}
	params := endpoint.ConnectParams()
	params.MinConnectTimeout = cmp.Or(config.Dialer.Timeout, config.Timeout)
	conn.ClientConn, err = grpc.NewClient(e.Target(),
		grpc.WithTransportCredentials(conn.creds),
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		grpc.WithConnectParams(params),
	)
	if err != nil {
		return nil, err
	}
	if err := conn.awaitAttempt(ctx, params.MinConnectTimeout); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (c *connection) awaitAttempt(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		c.Connect()
		state := c.GetState()
		if state == connectivity.Ready || state == connectivity.TransientFailure {
			return nil
		}
		if !c.WaitForStateChange(ctx, state) {
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

// pin makes all further calls reach one server, or fail. gRPC would otherwise reconnect, and the address can lead to
// another server by then.
func (c *connection) pin() { c.creds.pinned.Store(true) }

// pinnableCredentials refuse new connections once they are pinned. gRPC makes the handshake for plain text too.
type pinnableCredentials struct {
	credentials.TransportCredentials
	pinned *atomic.Bool
}

func (p pinnableCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if p.pinned.Load() {
		return nil, nil, errReconnect
	}
	return p.TransportCredentials.ClientHandshake(ctx, authority, raw)
}

func (p pinnableCredentials) Clone() credentials.TransportCredentials { return p }
