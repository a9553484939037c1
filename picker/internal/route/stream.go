package route

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
)

// Intercept is the interceptor for streams other than watches.
func Intercept(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	s, err := OpenStream(ctx, method, nil, func(ctx context.Context) (grpc.ClientStream, error) { return open(ctx, desc, cc, method, opts...) })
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

// Stream is a gRPC stream that the policy tracks and can end.
type Stream struct {
	grpc.ClientStream
	caller context.Context
	call   *call
}

// Opener opens a gRPC stream.
type Opener func(context.Context) (grpc.ClientStream, error)

// OpenStream opens a tracked stream. The policy ends it when it should move, unless there is a mover.
func OpenStream(ctx context.Context, method string, mover Mover, open Opener) (*Stream, error) {
	c := newCall(ctx, request{kind: kindOf(method)})
	c.progress, c.mover = &streamProgress{}, mover
	s, err := open(c)
	if err != nil {
		return nil, c.outcome(ctx, err)
	}
	return &Stream{ClientStream: s, caller: ctx, call: c}, nil
}

// End ends the stream. Its receiver gets the reason as an Unavailable error.
func (s *Stream) End(why error) { s.call.end(why) }

// AfterEnd has f called when the stream has ended.
func (s *Stream) AfterEnd(f func()) { context.AfterFunc(s.call, f) }

// sameMemberKey is the context key of the *Conn that a call must use.
type sameMemberKey struct{}

// SameMember returns a context whose calls use the connection of the stream, which must have had a
// response. It reports false if another policy has routed the stream.
func (s *Stream) SameMember(ctx context.Context) (context.Context, bool) {
	conn, _ := s.call.latestSend()
	return context.WithValue(ctx, sameMemberKey{}, conn), conn != nil
}

// RunningSince returns since when the cluster has certainly not been restored, or nil.
func (s *Stream) RunningSince() *time.Time {
	if conn, _ := s.call.latestSend(); conn != nil {
		return conn.runningSince.Load()
	}
	return nil
}

// RecvMsg implements grpc.ClientStream.
func (s *Stream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return s.Fail(err)
	}
	return nil
}

// Fail ends the stream and returns the error that its caller should see.
func (s *Stream) Fail(err error) error { return s.call.outcome(s.caller, err) }

// Mover moves a watch stream at a moment when its watches survive that. No method blocks.
type Mover interface {
	// Evict moves the stream soon, unless wanted returns false by then.
	Evict(why error, wanted func() bool)
	// Spread moves the stream only if that is harmless.
	Spread(why error)
}

// streamProgress is what a stream tells the policy's loop about itself.
type streamProgress struct {
	mu           sync.Mutex
	downloading  bool      // the response of a download has begun to arrive
	unanswered   int       // renewals without a response; etcd answers them in order
	waitingSince time.Time // when the oldest of them had its turn; zero if there is none
}

// keepaliveStream records whether a renewal is unanswered.
type keepaliveStream struct{ *Stream }

// SendMsg implements grpc.ClientStream.
func (s keepaliveStream) SendMsg(m any) error {
	p := s.call.progress
	p.mu.Lock()
	if p.unanswered++; p.unanswered == 1 {
		p.waitingSince = time.Now()
	}
	p.mu.Unlock()
	return s.Stream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s keepaliveStream) RecvMsg(m any) error {
	err := s.Stream.RecvMsg(m)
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
type downloadStream struct{ *Stream }

// RecvMsg implements grpc.ClientStream.
func (s downloadStream) RecvMsg(m any) error {
	// etcd sends the header when the first message is ready, which can be long before all of that
	// message has arrived. RecvMsg reports any error.
	_, _ = s.Header()
	p := s.call.progress
	p.mu.Lock()
	p.downloading = true
	p.mu.Unlock()
	return s.Stream.RecvMsg(m)
}
