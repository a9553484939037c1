// Package connect is for the shim and the command line, and turns certificate files into gRPC credentials and
// connections. Its errors name the command's flags.
package connect

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// DefaultTimeout suits a shim, whose member is on the same host.
const DefaultTimeout = time.Second

// Dialer connects to members and shims.
type Dialer struct {
	Source  Source
	Timeout time.Duration // For one connection attempt; zero is DefaultTimeout.
}

// UsesTLS reports whether a connection to e is encrypted.
func (d Dialer) UsesTLS(e endpoint.Endpoint) bool { return e.UsesTLS(d.Source.HasFiles()) }

// Dial returns a connection without waiting for it. An error means that the files are unusable.
func (d Dialer) Dial(e endpoint.Endpoint) (*grpc.ClientConn, error) {
	creds, err := d.Source.ClientCredentials(d.UsesTLS(e))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e, err)
	}
	params := endpoint.ConnectParams()
	params.MinConnectTimeout = cmp.Or(d.Timeout, DefaultTimeout)
	return grpc.NewClient(e.Target(),
		grpc.WithTransportCredentials(creds),
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		grpc.WithConnectParams(params),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
	)
}
