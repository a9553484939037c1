package picker

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
)

// Stream returns the stream interceptor for one client. It lets the policy end streams one by one,
// in a way that makes clientv3 reopen them on another member.
func Stream() grpc.StreamClientInterceptor {
	watches := newWatches()
	return func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		opts, first := interceptOnce(cc, opts)
		if !first {
			return open(ctx, desc, cc, method, opts...)
		}
		if kindOf(method) == watch {
			return watches.intercept(ctx, desc, cc, method, open, opts...)
		}
		s, err := openStream(ctx, desc, cc, method, open, opts...)
		if err != nil {
			return nil, err
		}
		switch s.call.kind {
		case keepalive:
			return keepaliveStream{s}, nil
		case download:
			return downloadStream{s}, nil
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
	c := newCall(ctx, request{kind: kindOf(method)})
	c.progress = &streamProgress{}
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

// watchMover moves a watch stream at a moment when its watches survive that. No method blocks.
type watchMover interface {
	// evict moves the stream soon, unless wanted returns false by then.
	evict(why error, wanted func() bool)
	// spread moves the stream only if that is harmless.
	spread(why error)
}

// streamProgress is what a stream tells the policy's loop about itself.
type streamProgress struct {
	mu           sync.Mutex
	downloading  bool      // the response of a download has begun to arrive
	unanswered   int       // renewals without a response; etcd answers them in order
	waitingSince time.Time // when the oldest of them had its turn; zero if there is none
}

// keepaliveStream records whether a renewal is unanswered.
type keepaliveStream struct{ *stream }

// SendMsg implements grpc.ClientStream.
func (s keepaliveStream) SendMsg(m any) error {
	p := s.call.progress
	p.mu.Lock()
	if p.unanswered++; p.unanswered == 1 {
		p.waitingSince = time.Now()
	}
	p.mu.Unlock()
	return s.stream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s keepaliveStream) RecvMsg(m any) error {
	err := s.stream.RecvMsg(m)
	p := s.call.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waitingSince = time.Time{}
	if p.unanswered = max(0, p.unanswered-1); p.unanswered > 0 {
		p.waitingSince = time.Now()
	}
	return err
}

// downloadStream records that the response has begun to arrive.
type downloadStream struct{ *stream }

// RecvMsg implements grpc.ClientStream.
func (s downloadStream) RecvMsg(m any) error {
	// etcd sends the header when the first message is ready, which can be long before all of that
	// message has arrived. RecvMsg reports any error.
	_, _ = s.Header()
	p := s.call.progress
	p.mu.Lock()
	p.downloading = true
	p.mu.Unlock()
	return s.stream.RecvMsg(m)
}
