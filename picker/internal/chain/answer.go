package chain

import (
	"context"
	"math"
	"net"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// localBuffer is the size of the in-memory connection of one call. It holds the handshake and a small message.
const localBuffer = 1 << 10

// Handler answers a call in place of a member. It gets the encoded request, because the caller can use any type for
// that. Its context has the deadline and the outgoing metadata with which the call would have been sent.
type Handler func(ctx context.Context, request []byte) (proto.Message, error)

// Call holds the arguments of a grpc.UnaryClientInterceptor.
type Call struct {
	Method         string
	Request, Reply message
	Channel        *grpc.ClientConn
	Next           grpc.UnaryInvoker
	Options        []grpc.CallOption
}

// answeredOption marks a call that is on its way to a [Handler].
type answeredOption struct{ grpc.EmptyCallOption }

// HasHandler reports whether an earlier interceptor is going to answer the call, as in a channel that was given our dial
// options twice. The call must then only be passed to Next.
func (c Call) HasHandler() bool {
	return slices.ContainsFunc(c.Options, func(o grpc.CallOption) bool { _, isMark := o.(answeredOption); return isMark })
}

// Answer passes the call through the remaining interceptors, and then to the handler.
func (c Call) Answer(ctx context.Context, handle Handler) error {
	if codec := codecOf(c.Options); codec != nil && isLast(c.Next) {
		return c.answerDirectly(ctx, codec, handle)
	}
	return c.answerAsServer(ctx, handle)
}

// codecOf returns the codec that gRPC would use, or nil if that is of an older kind.
func codecOf(opts []grpc.CallOption) encoding.CodecV2 {
	codec := encoding.GetCodecV2(protocodec.Name)
	for _, o := range opts {
		switch forced := o.(type) {
		case grpc.ForceCodecV2CallOption:
			codec = forced.CodecV2
		case grpc.ForceCodecCallOption, grpc.CustomCodecCallOption:
			codec = nil
		}
	}
	return codec
}

func (c Call) answerDirectly(ctx context.Context, codec encoding.CodecV2, handle Handler) error {
	request, err := codec.Marshal(c.Request)
	if err != nil {
		return status.Errorf(codes.Internal, "quorumwise: cannot encode the request of %s: %v", c.Method, err)
	}
	defer request.Free()
	response, err := handle(ctx, request.Materialize())
	if err != nil {
		return err
	}
	encoded, err := proto.Marshal(response)
	if err == nil {
		err = codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(encoded)}, c.Reply)
	}
	if err != nil {
		return status.Errorf(codes.Internal, "quorumwise: cannot decode the response of %s: %v", c.Method, err)
	}
	return nil
}

// answerAsServer is for a call that other interceptors have yet to see. They may add a token or a deadline, and expect
// the response of a server. So they get a channel to a server in memory, which lives as long as the call.
func (c Call) answerAsServer(ctx context.Context, handle Handler) error {
	listener := bufconn.Listen(localBuffer)
	server := grpc.NewServer(grpc.UnknownServiceHandler(handle.serve), grpc.WaitForHandlers(true),
		grpc.MaxRecvMsgSize(math.MaxInt32), grpc.ReadBufferSize(0), grpc.WriteBufferSize(0))
	defer server.Stop()
	go server.Serve(listener) // It returns when the server is stopped.
	local := newLocalChannel(
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }),
		grpc.WithUnaryInterceptor(c.redirectUnary), grpc.WithStreamInterceptor(c.redirectStream),
		grpc.WithReadBufferSize(0), grpc.WithWriteBufferSize(0), grpc.WithIdleTimeout(0))
	defer local.Close()
	return c.Next(ctx, c.Method, c.Request, c.Reply, local, append(slices.Clip(c.Options), answeredOption{})...)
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
	return s.SendMsg(response)
}
