package send

import (
	"context"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

var errDeadline = status.FromContextError(context.DeadlineExceeded).Err()

// clientv3 calls us again with the same request and reply if an interceptor's timeout has ended the first attempt.
func TestOnlyAWriteThatWasSentAndGivenUpIsRefusedAgain(t *testing.T) {
	for name, tt := range map[string]struct {
		request, reply message
		sent           bool
		err            error
		refused        bool
	}{
		"a write that was given up":   {&pb.PutRequest{}, &pb.PutResponse{}, true, errDeadline, true},
		"one that was not sent":       {&pb.PutRequest{}, &pb.PutResponse{}, false, errDeadline, false},
		"one that etcd has rejected":  {&pb.PutRequest{}, &pb.PutResponse{}, true, rpctypes.ErrGRPCInvalidAuthToken, false},
		"one of the gateway":          {&pb.PutRequest{}, new([]byte), true, errDeadline, false},
		"one with an encoded request": {"request", &pb.PutResponse{}, true, errDeadline, false},
		"a read":                      {&pb.RangeRequest{}, &pb.RangeResponse{}, true, errDeadline, false},
	} {
		givenUp, cancel := context.WithCancel(t.Context())
		cancel()
		attempts := 0
		invoke := func(ctx context.Context, _ string, _, _ message, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
			if attempts++; tt.sent {
				ctx.(*inflight.Call).Track(&inflight.Conn{}, inflight.Placement{})(balancer.DoneInfo{})
			}
			return tt.err
		}
		_ = Unary(givenUp, pb.KV_Put_FullMethodName, tt.request, tt.reply, nil, invoke)
		err := Unary(givenUp, pb.KV_Put_FullMethodName, tt.request, tt.reply, nil, invoke)
		if (attempts == 1) != tt.refused || errors.Is(err, rpctypes.ErrTimeout) != tt.refused {
			t.Errorf("%s has ended with %v after %d attempts", name, err, attempts)
		}
	}
}

func TestOnlyALockCallThatWasGivenUpIsRefusedAgain(t *testing.T) {
	for _, tt := range []struct {
		reply    message
		err      error
		attempts int
	}{
		{&pb.PutResponse{}, errDeadline, 1},
		{&pb.PutResponse{}, ErrClientClosed, 2},
		{&pb.PutResponse{}, rpctypes.ErrGRPCInvalidAuthToken, 2},
		{new([]byte), errDeadline, 2},
	} {
		request, attempts := &pb.PutRequest{}, 0
		for range 2 {
			_ = WithoutResend(request, tt.reply, func() error {
				attempts++
				return tt.err
			})
		}
		if attempts != tt.attempts {
			t.Errorf("%T, %v: %d attempts, want %d", tt.reply, tt.err, attempts, tt.attempts)
		}
	}
}
