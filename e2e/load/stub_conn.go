package load

import (
	"cmp"
	"context"
	"crypto/tls"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// message is a protobuf message. gRPC takes no narrower type.
type message = any

// stubConn is the connection of a [stub]. It adds the token to each call, and logs in as the client's habits say.
type stubConn struct {
	client    *wire.Client
	newClient func() *wire.Client
	usage     wire.Usage
	token     atomic.Pointer[string] // It is nil without passwords.
}

func newStubConn(a *app, address string) (_ *stubConn, err error) {
	var config *tls.Config
	if a.Certs != (cluster.Certs{}) {
		if config, err = reloadingTLS(a.Certs); err != nil {
			return nil, err
		}
	}
	habits := a.Habits.Stubs.Wire
	newClient := func() *wire.Client { return wire.New(habits, address, config, a.dial) }
	return &stubConn{client: newClient(), newClient: newClient, usage: habits.Usage}, nil
}

// Close implements io.Closer.
func (c *stubConn) Close() error { return c.client.Close() }

// Invoke implements grpc.ClientConnInterface. It converts etcd's errors, so that they are recorded as those of clientv3 are.
func (c *stubConn) Invoke(ctx context.Context, method string, request, response message, opts ...grpc.CallOption) error {
	return rpctypes.Error(c.withLogin(ctx, func() error { return c.client.Invoke(c.withToken(ctx), method, request, response, opts...) }))
}

// NewStream implements grpc.ClientConnInterface. Only a response shows whether the token is refused, so the caller puts
// the stream's first exchange into [stubConn.withLogin].
func (c *stubConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.client.NewStream(c.withToken(ctx), desc, method, opts...)
}

func (c *stubConn) withToken(ctx context.Context) context.Context {
	token := c.token.Load()
	if token == nil {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, cmp.Or(c.usage.TokenHeader, rpctypes.TokenFieldNameSwagger), *token)
}

// withLogin makes a call. By its habit, the client logs in before it, or after a refusal and then repeats it once.
func (c *stubConn) withLogin(ctx context.Context, call func() error) error {
	if c.token.Load() == nil || c.usage.Login == wire.LoginOnce {
		return call()
	}
	if c.usage.Login != wire.LoginPerCall {
		if err := call(); !isRefusedToken(err) {
			return err
		}
	}
	if err := c.logIn(ctx); err != nil {
		return err
	}
	return call()
}

// isRefusedToken reads the text, because the refusal of a watch has nothing else.
func isRefusedToken(err error) bool {
	says := func(refusal error) bool { return strings.Contains(err.Error(), refusal.Error()) }
	return err != nil && (says(rpctypes.ErrInvalidAuthToken) || says(rpctypes.ErrAuthOldRevision))
}

func (c *stubConn) logIn(ctx context.Context) error {
	client := c.client
	if c.usage.Login == wire.LoginElsewhere {
		client = c.newClient()
		defer client.Close()
	}
	resp, err := pb.NewAuthClient(client).Authenticate(ctx, &pb.AuthenticateRequest{Name: cluster.AppUser, Password: cluster.AppPassword})
	if err == nil {
		c.token.Store(&resp.Token)
	}
	return err
}
