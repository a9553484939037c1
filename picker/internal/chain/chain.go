// Package chain is for the picker's interceptors, and lets one answer a call itself, with other calls that no
// interceptor sees. To the interceptors of the application, before and after ours, it is then one call that a member
// has answered.
package chain

import (
	"context"
	"reflect"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// message is a request or response of the caller's own type. gRPC takes no narrower one.
type message = any

// end holds the functions of gRPC that follow the last interceptor of a channel.
type end struct {
	invoke grpc.UnaryInvoker
	open   grpc.Streamer
}

// chainEnd gets those functions from a channel that never connects. gRPC does not export them, but passes them to its
// last interceptors, and they take the channel as an argument.
var chainEnd = sync.OnceValue(func() (e end) {
	unary := func(_ context.Context, _ string, _, _ message, _ *grpc.ClientConn, invoke grpc.UnaryInvoker, _ ...grpc.CallOption) error {
		e.invoke = invoke
		return nil
	}
	stream := func(_ context.Context, _ *grpc.StreamDesc, _ *grpc.ClientConn, _ string, open grpc.Streamer, _ ...grpc.CallOption) (grpc.ClientStream, error) {
		e.open = open
		return nil, nil
	}
	unused, err := grpc.NewClient("passthrough:///unused", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream))
	if err != nil {
		panic(err) // The target and the options are our own.
	}
	defer unused.Close()
	_ = unused.Invoke(context.Background(), "", nil, nil)
	_, _ = unused.NewStream(context.Background(), nil, "")
	return e
})

// Invoke is a grpc.UnaryInvoker that bypasses the interceptors of the channel, and its default call options. The
// channel's policy and credentials still apply.
func Invoke(ctx context.Context, method string, req, reply message, cc *grpc.ClientConn, opts ...grpc.CallOption) error {
	return chainEnd().invoke(ctx, method, req, reply, cc, opts...)
}

// NewStream is a grpc.Streamer that does the same as [Invoke].
func NewStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return chainEnd().open(ctx, desc, cc, method, opts...)
}

// isLast reports whether no interceptor follows the one that was given invoke. A wrong "no" only costs time.
func isLast(invoke grpc.UnaryInvoker) bool {
	return reflect.ValueOf(invoke).Pointer() == reflect.ValueOf(chainEnd().invoke).Pointer()
}
