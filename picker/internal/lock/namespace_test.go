package lock

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
)

// channelRefusing returns a channel on which every call fails with the error.
func channelRefusing(t *testing.T, refusal error) *grpc.ClientConn {
	return channelFailingWith(t, func(string) error { return refusal })
}

// channelFailingWith returns a channel on which each call fails with the error for its method.
func channelFailingWith(t *testing.T, errorOf func(method string) error) *grpc.ClientConn {
	return channelTo(t, func(stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		return errorOf(method)
	})
}

// channelTo returns a channel to a server that gives every call to serve.
func channelTo(t *testing.T, serve func(grpc.ServerStream) error, options ...grpc.DialOption) *grpc.ClientConn {
	listener := bufconn.Listen(4096)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error { return serve(stream) }))
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
	options = append(options, grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	channel, err := grpc.NewClient("passthrough:member", options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { channel.Close() })
	return channel
}

func TestOnlyARefusalOfTheKeySaysWhetherThereIsANamespace(t *testing.T) {
	for name, tt := range map[string]struct {
		refusal         error
		isKnown, exists bool
	}{
		"the key is empty":            {rpctypes.ErrGRPCEmptyKey, true, false},
		"a proxy's user may not read": {rpctypes.ErrPermissionDenied, true, true}, // grpc-proxy loses the code.
		"a learner":                   {rpctypes.ErrGRPCNotSupportedForLearner, false, false},
		"a member that is starting":   {rpctypes.ErrGRPCNotCapable, false, false},
		"a limit on the way":          {status.Error(codes.ResourceExhausted, "too many calls"), false, false},
		"an access rule on the way":   {status.Error(codes.PermissionDenied, "denied by a policy"), false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCall(t.Context(), chain.Call{Channel: channelRefusing(t, tt.refusal)}, nil)
			exists, err := c.hasNamespace(t.Context())
			isRemembered := !c.state.namespaceFinding().at.IsZero()
			if exists != tt.exists || (err == nil) != tt.isKnown || isRemembered != tt.isKnown {
				t.Errorf("%s: got %t and %v, and it is remembered: %t", name, exists, err, isRemembered)
			}
		})
	}
}
