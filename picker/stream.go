package picker

import (
	"context"

	"google.golang.org/grpc"
)

// Stream returns the stream interceptor for one client. It lets the policy end streams one by one,
// in a way that makes clientv3 reopen them on another member.
func Stream() grpc.StreamClientInterceptor {
	watches := newWatches()
	return func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		if kindOf(method) == watch {
			return watches.intercept(ctx, desc, cc, method, open, opts...)
		}
		s, err := openStream(ctx, desc, cc, method, open, opts...)
		if err != nil {
			return nil, err
		}
		return s, nil
	}
}

// stream is a gRPC stream that the policy tracks and can end.
type stream struct {
	grpc.ClientStream
	caller context.Context
	call   *call
}

func openStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (*stream, error) {
	c := newCall(ctx, kindOf(method))
	s, err := open(c, desc, cc, method, opts...)
	if err != nil {
		return nil, c.outcome(ctx, err)
	}
	return &stream{ClientStream: s, caller: ctx, call: c}, nil
}

// RecvMsg implements grpc.ClientStream.
func (s *stream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return s.fail(err)
	}
	return nil
}

// fail ends the stream and returns the error that its caller should see.
func (s *stream) fail(err error) error { return s.call.outcome(s.caller, err) }
