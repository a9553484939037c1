package picker

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// watches is what the watch streams of one [Stream] interceptor share.
type watches struct {
	refused refusals
}

func newWatches() *watches { return &watches{} }

// intercept is the grpc.StreamClientInterceptor for watch streams.
func (w *watches) intercept(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	s, err := openStream(ctx, desc, cc, method, open, opts...)
	if err != nil {
		return nil, err
	}
	return &watchStream{stream: s, watches: w}, nil
}

// watchStream has clientv3 reopen a stream whose member does not know the new token yet.
type watchStream struct {
	*stream
	watches *watches
}

// RecvMsg implements grpc.ClientStream.
func (s *watchStream) RecvMsg(m any) error {
	if err := s.stream.RecvMsg(m); err != nil {
		return err
	}
	if r, ok := m.(*pb.WatchResponse); ok && s.watches.refused.again(time.Now(), r) {
		return s.fail(status.Error(codes.Unavailable, r.GetCancelReason()))
	}
	return nil
}
