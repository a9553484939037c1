package chain

import (
	"context"
	"math"
	"net"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/emptypb"
)

// localBuffer is the size of the in-memory connection of one call. It holds the handshake and a small message.
const localBuffer = 1 << 10

// answerAsServer is for a call that other interceptors have yet to see. They may add a token or a deadline, and expect
// the response of a server. So they get a channel to a server in memory, which lives as long as the call.
func (c Call) answerAsServer(ctx context.Context, handle Handler) error {
	listener := bufconn.Listen(localBuffer)
	server := grpc.NewServer(grpc.UnknownServiceHandler(handle.serve), grpc.WaitForHandlers(true),
		grpc.MaxRecvMsgSize(math.MaxInt32), grpc.ReadBufferSize(0), grpc.WriteBufferSize(0))
	defer server.Stop()
	go server.Serve(listener) // It returns when the server is stopped.
	local, err := c.newLocalChannel(listener)
	if err != nil {
		return status.Errorf(codes.Internal, "quorumwise: cannot pass %s to the remaining interceptors: %v", c.Method, err)
	}
	defer local.Close()
	// The handler has the caller's credentials among its options, and must not find them in the metadata too.
	opts := slices.DeleteFunc(slices.Clone(c.Options), func(o grpc.CallOption) bool { _, are := o.(grpc.PerRPCCredsCallOption); return are })
	return c.Next(ctx, c.Method, c.Request, c.Reply, local, append(opts, answeredOption{})...)
}

// newLocalChannel returns a channel to the listener. It has the target of the real one, which interceptors use as a label.
func (c Call) newLocalChannel(listener *bufconn.Listener) (*grpc.ClientConn, error) {
	scheme, _, _ := strings.Cut(c.Channel.CanonicalTarget(), ":")
	addresses := manual.NewBuilderWithScheme(scheme)
	addresses.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: "memory"}}})
	return grpc.NewClient(c.Channel.Target(), grpc.WithResolvers(addresses), grpc.WithAuthority("memory"),
		grpc.WithTransportCredentials(privateTransport{insecure.NewCredentials()}),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }),
		grpc.WithUnaryInterceptor(c.redirectUnary), grpc.WithStreamInterceptor(c.redirectStream),
		grpc.WithReadBufferSize(0), grpc.WithWriteBufferSize(0), grpc.WithIdleTimeout(0))
}

// redirectUnary sends the calls that an interceptor makes on the channel in memory, such as a login, to the real one.
func (c Call) redirectUnary(ctx context.Context, method string, req, reply message, _ *grpc.ClientConn, _ grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return c.Channel.Invoke(ctx, method, req, reply, opts...)
}

// redirectStream does the same as [Call.redirectUnary].
func (c Call) redirectStream(ctx context.Context, desc *grpc.StreamDesc, _ *grpc.ClientConn, method string, _ grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.Channel.NewStream(ctx, desc, method, opts...)
}

// serve is a grpc.StreamHandler. An empty message keeps all fields of the request as unknown ones.
func (handle Handler) serve(_ any, s grpc.ServerStream) error {
	request := &emptypb.Empty{}
	if err := s.RecvMsg(request); err != nil {
		return err
	}
	md, _ := metadata.FromIncomingContext(s.Context())
	delete(md, "grpc-accept-encoding") // It describes the connection in memory only.
	response, err := handle(metadata.NewOutgoingContext(s.Context(), md), request.ProtoReflect().GetUnknown())
	if err != nil {
		return err
	}
	return s.SendMsg(response.Message)
}

// privateTransport lets an interceptor add credentials that require TLS, because nobody can read a connection in memory.
type privateTransport struct {
	credentials.TransportCredentials
}

type privateInfo struct{ credentials.CommonAuthInfo }

// AuthType implements credentials.AuthInfo.
func (privateInfo) AuthType() string { return "memory" }

// ClientHandshake implements credentials.TransportCredentials.
func (privateTransport) ClientHandshake(_ context.Context, _ string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, privateInfo{credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}, nil
}
