package chain

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Handler answers a call in place of a member. It gets the encoded request, because the caller can use any type for
// that. Its context has the deadline and the outgoing metadata with which the call would have been sent.
type Handler func(ctx context.Context, request []byte) (Response, error)

// Response is the answer of a [Handler].
type Response struct {
	Message proto.Message
	Peer    peer.Peer // The member that it is from, for a caller who asks with grpc.Peer.
}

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
// options twice. The call must then only be passed on.
func (c Call) HasHandler() bool {
	return slices.Contains(c.Options, grpc.CallOption(answeredOption{}))
}

// PassOn gives the call to the next interceptor, unchanged.
func (c Call) PassOn(ctx context.Context) error {
	return c.Next(ctx, c.Method, c.Request, c.Reply, c.Channel, c.Options...)
}

// Answer passes the call through the remaining interceptors, and then to the handler. With client.New no interceptor
// remains, because picker.LastOptions puts ours last. Any that follow client.DialOptions need [Call.answerAsServer].
//
// The interceptors see only this call, because the handler makes its own requests with [Invoke], which bypasses them.
func (c Call) Answer(ctx context.Context, handle Handler) error {
	if codec := codecOf(c.Options); codec != nil && isLast(c.Next) {
		err := c.answerDirectly(ctx, codec, handle)
		for _, o := range c.Options {
			if callback, ok := o.(grpc.OnFinishCallOption); ok {
				callback.OnFinish(err)
			}
		}
		return err
	}
	if c.Channel.GetState() == connectivity.Shutdown { // gRPC has the error for that, and clientv3 asks for it a hundred times.
		return c.PassOn(ctx)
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
	for _, o := range c.Options {
		if wanted, ok := o.(grpc.PeerCallOption); ok {
			*wanted.PeerAddr = response.Peer
		}
	}
	encoded, err := proto.Marshal(response.Message)
	if err == nil {
		err = codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(encoded)}, c.Reply)
	}
	if err != nil {
		return status.Errorf(codes.Internal, "quorumwise: cannot decode the response of %s: %v", c.Method, err)
	}
	return nil
}
