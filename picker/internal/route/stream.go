package route

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Advice is what the policy wants of a stream that can move itself. Later values are more urgent.
type Advice int

const (
	// Stay means that nothing speaks against the stream's member.
	Stay Advice = iota
	// Spread means that the stream should be placed again, to even out the load.
	Spread
	// Hedge means that the member is suspect.
	Hedge
	// Leave means that the member drains, or that its connection is being replaced.
	Leave
	// Ejected means that the member has failed, or is no endpoint any more.
	Ejected
)

// Mover opens the replacement of a stream before it ends that stream. The policy never ends it.
type Mover interface {
	// Advise is called in each step of the policy. It must not block.
	Advise(Advice)
}

// Opener opens a gRPC stream.
type Opener func(context.Context) (grpc.ClientStream, error)

// StreamConfig says how to open and place a stream.
type StreamConfig struct {
	Method  string
	Open    Opener
	Proxied bool  // See [IsProxied].
	Mover   Mover // Nil if the policy has to end the stream when it should move.
	// Replaces, unless it is nil, is not counted among the streams of its member.
	Replaces *Stream
	// Refusers are avoided, see [Stream.Refused].
	Refusers Refusers
	// Elsewhere waits until some member passes its checks, and prefers another one than that of Replaces.
	Elsewhere bool

	attempt int // See call.
}

// streamInfo is what a call has in addition if it is a stream.
type streamInfo struct {
	mover       Mover
	replaces    *Conn
	elsewhere   bool
	proxied     bool
	downloading atomic.Bool // The response of a download has begun to arrive.
}

// Stream is a gRPC stream that the policy tracks. It ends with the context that it was opened with.
type Stream struct {
	grpc.ClientStream
	caller context.Context
	call   *call

	progressRequested atomic.Pointer[time.Time] // See noteRequest.
}

// OpenStream opens a tracked stream.
func OpenStream(ctx context.Context, config StreamConfig) (*Stream, error) {
	r := requestOf(config.Method)
	if config.Proxied {
		r = r.forProxy(config.Method)
	}
	c := newCall(ctx, r)
	c.attempt = config.attempt
	c.stream, c.refusers = &streamInfo{mover: config.Mover, elsewhere: config.Elsewhere, proxied: config.Proxied}, config.Refusers
	if config.Replaces != nil {
		c.stream.replaces, _ = config.Replaces.call.latestSend()
	}
	s, err := config.Open(c)
	if err != nil {
		return nil, c.outcome(ctx, err)
	}
	return &Stream{ClientStream: s, caller: ctx, call: c}, nil
}

// SendMsg implements grpc.ClientStream.
func (s *Stream) SendMsg(m any) error {
	if r, ok := m.(*pb.WatchRequest); ok {
		s.noteRequest(r)
	}
	return s.ClientStream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *Stream) RecvMsg(m any) error {
	if s.call.kind == download {
		// etcd sends the header when the first message is ready, which can be long before all of that
		// message has arrived. RecvMsg reports any error.
		_, _ = s.Header()
		s.call.stream.downloading.Store(true)
	}
	s.progressRequested.Store(nil)
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return s.Fail(err)
	}
	if r, ok := m.(*pb.WatchResponse); ok {
		s.call.observe(r)
		s.observeProgress(r)
	}
	return nil
}

// Fail ends the stream and returns the error that its caller should see.
func (s *Stream) Fail(err error) error { return s.call.outcome(s.caller, err) }

// onConnOption makes a unary call use one connection.
type onConnOption struct {
	grpc.EmptyCallOption
	conn *Conn
}

// SameMember returns the option for calls to the member of the stream, which must have had a response.
// It reports false, and has no effect, if another policy has routed the stream.
func (s *Stream) SameMember() (grpc.CallOption, bool) {
	conn, _ := s.call.latestSend()
	return onConnOption{conn: conn}, conn != nil
}

func requiredConn(opts []grpc.CallOption) *Conn {
	for _, o := range opts {
		if on, ok := o.(onConnOption); ok {
			return on.conn
		}
	}
	return nil
}

// RunningSince returns since when the cluster has certainly not been restored, or nil.
func (s *Stream) RunningSince() *time.Time {
	if conn, _ := s.call.latestSend(); conn != nil {
		return runningSince(conn.picker.Load().all)
	}
	return nil
}

// CanReopen reports whether another stream may succeed after err. It follows clientv3, which ends
// the streams that require a leader when their member has none. A proxy that has no member says so too.
func CanReopen(err error) bool {
	code := status.Code(err)
	isAnAnswer := IsNoLeader(err) || errors.Is(err, errNoMember)
	return (code == codes.Unavailable || code == codes.Internal) && !isAnAnswer
}

// IsNoLeader reports whether a member has refused a call that requires a leader.
func IsNoLeader(err error) bool { return rpctypes.Error(err) == rpctypes.ErrNoLeader }
