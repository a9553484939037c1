// Package watch keeps a watch stream alive across members. It does the I/O for package resume.
//
// A stream is replaced make-before-break: the old gRPC stream keeps delivering until its replacement
// carries all watches. move.go decides when to open, promote and drop a replacement, stream.go applies
// that, and attempt.go drives one gRPC stream. clientv3.go and gateway.go have what depends on the reader of the stream,
// such as how it gets a new token. One lock per stream guards all of its state, and nothing that blocks runs under it.
package watch

import (
	"context"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/download"
)

// Interceptor is what the watch streams of one client share.
type Interceptor struct {
	rejections tokenRejections
}

// Intercept is the grpc.StreamClientInterceptor for watch streams.
func (w *Interceptor) Intercept(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if desc == compat.LoginOnly {
		return compat.LoggedIn(ctx), nil
	}
	opener := func(opts ...grpc.CallOption) send.Opener {
		return func(ctx context.Context) (grpc.ClientStream, error) { return open(ctx, desc, cc, method, opts...) }
	}
	// etcd sends in one message what the watch has missed, and the application's limit on the size was
	// not meant for that. Fragments would not do: they can have 2 MiB.
	reopen := opener(append(slices.Clip(opts), grpc.MaxCallRecvMsgSize(math.MaxInt32))...)
	switch caller := send.CallerOf(opts); {
	case caller != nil:
		return openForGateway(ctx, cc, opener(opts...), reopen, caller)
	case !compat.Check().AllowsMovingWatches():
		return download.Open(ctx, send.StreamConfig{Method: method, Open: opener(opts...), Mover: immobile{}})
	case compat.IsWatcher(ctx):
		return openForClientv3(ctx, cc, opener(opts...), reopen)
	}
	s, err := send.OpenStream(ctx, send.StreamConfig{Method: method, Open: opener(opts...)})
	if err != nil {
		return nil, err
	}
	return &rawStream{Stream: s, rejections: &w.rejections}, nil
}

// staying leaves a stream on its member, as the official client does. If we ended it, clientv3 would resume its
// watches from revisions that may be compacted.
type immobile struct{}

// Advise implements inflight.Mover.
func (immobile) Advise(inflight.Advice) {}

// rawStream is a watch stream that its caller resumes. It ends if its member does not know a new token yet.
type rawStream struct {
	*send.Stream
	rejections *tokenRejections
}

// RecvMsg implements grpc.ClientStream.
func (s *rawStream) RecvMsg(m any) error {
	if err := s.Stream.RecvMsg(m); err != nil {
		return err
	}
	if r, ok := m.(*pb.WatchResponse); ok && s.rejections.shouldReopen(time.Now(), r) {
		return s.Fail(errTokenRejected)
	}
	return nil
}
