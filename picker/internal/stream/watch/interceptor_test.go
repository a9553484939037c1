package watch

import (
	"context"
	"math"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// receiveLimit returns the limit that gRPC applies, which is the last one among the options.
func receiveLimit(opts []grpc.CallOption) (limit int) {
	for _, o := range opts {
		if size, ok := o.(grpc.MaxRecvMsgSizeCallOption); ok {
			limit = size.MaxRecvMsgSize
		}
	}
	return limit
}

// etcd sends all events that a watch has missed in one message.
func TestOnlyTheFirstStreamHasTheCallersReceiveLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callersLimit = 1000
		channel, limits := &fakeChannel{opened: make(chan *fakeStream, 2)}, make(chan int, 2)
		open := func(ctx context.Context, _ *grpc.StreamDesc, _ *grpc.ClientConn, _ string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			limits <- receiveLimit(opts)
			return channel.open(ctx)
		}
		opts := []grpc.CallOption{send.UnknownCaller{}, grpc.MaxCallRecvMsgSize(callersLimit)}
		if _, err := new(Interceptor).Intercept(t.Context(), &grpc.StreamDesc{}, nil, pb.Watch_Watch_FullMethodName, open, opts...); err != nil {
			t.Fatal(err)
		}
		close((<-channel.opened).responses)
		if first, second := <-limits, <-limits; first != callersLimit || second != math.MaxInt32 {
			t.Errorf("the first stream has the limit %d and its replacement %d, want %d and none", first, second, callersLimit)
		}
	})
}
