package send

import (
	"cmp"
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// Opener opens a gRPC stream.
type Opener func(context.Context) (grpc.ClientStream, error)

// StreamConfig says how to open and place a stream.
type StreamConfig struct {
	Method  string
	Open    Opener
	Options Options
	Mover   inflight.Mover // Nil if the policy has to end the stream when it should move.
	// Replaces, unless it is nil, is not counted among the streams of its member.
	Replaces *Stream
	// Refusers are avoided, see [Stream.Refused].
	Refusers inflight.Refusers
	// Elsewhere waits until some member passes its checks, and prefers another one than that of Replaces.
	Elsewhere bool
	// OverloadsFollower is [inflight.StreamInfo.OverloadsFollower].
	OverloadsFollower bool
	// ReportsOutage gives even a stream of grpc-java [inflight.ErrNoMember], see [failsWithoutMembers].
	ReportsOutage bool
	// Attempt is how many streams with the same request the policy has ended.
	Attempt int
	// Events is that of the caller's stream. If it is nil, this gRPC stream gets one of its own.
	Events *events.Stream

	// request is nil unless the stream's single request is known, see [StreamConfig.WithRequest].
	request *rpc.Request
	pauses  Pauses // These pace the repetitions of a download.
}

// WithRequest returns the configuration for a stream whose only request is m, which then decides where the stream goes.
func (config StreamConfig) WithRequest(m message) StreamConfig {
	r := rpc.Classify(config.Method, m)
	if config.Options.ForGateway() {
		r = r.Monotonic(config.Method)
	}
	config.request = &r
	return config
}

// Stream is a gRPC stream that the policy tracks. It ends with the context that it was opened with.
type Stream struct {
	grpc.ClientStream
	caller   context.Context
	call     *inflight.Call
	progress progressSharing
	events   *events.Stream
	// endsWithCaller is set if the end of this gRPC stream is that of the caller's stream, and so has to be reported here.
	endsWithCaller bool
}

// OpenStream opens a tracked stream.
func OpenStream(ctx context.Context, config StreamConfig) (*Stream, error) {
	c, s, err := openAtUsableMember(ctx, config)
	opened := &Stream{ClientStream: s, caller: ctx, call: c, events: config.Events, endsWithCaller: config.Events == nil}
	if opened.events == nil {
		opened.events = events.NewStream(ctx, kindOfStream(c.Request), false)
	}
	if opened.events.OnOpen(c, err); err != nil {
		return nil, opened.Fail(err)
	}
	return opened, nil
}

// openAtUsableMember opens a caller's first gRPC stream again if its member has to be left meanwhile, see [opening].
func openAtUsableMember(ctx context.Context, config StreamConfig) (*inflight.Call, grpc.ClientStream, error) {
	paced := Pauses{Endless: true}
	for {
		c := newStreamCall(ctx, config)
		attempt := &opening{mover: config.Mover, end: c.End}
		if config.Mover != nil && config.Replaces == nil {
			c.Stream.Mover = attempt
		}
		s, err := config.Open(c)
		if errors.Is(err, inflight.ErrUnverified) {
			s, err = config.Open(c) // The next pick avoids that connection.
		}
		if hasLeft := attempt.finish(); !hasLeft || !paced.Wait(ctx) {
			return c, s, err
		}
	}
}

func newStreamCall(ctx context.Context, config StreamConfig) *inflight.Call {
	r := rpc.OfMethod(config.Method)
	if config.request != nil {
		r = *config.request
	}
	r.Moves = config.Mover != nil
	c := inflight.NewCall(ctx, r)
	c.Attempt, c.Refusers = config.Attempt, config.Refusers
	c.Stream = &inflight.StreamInfo{
		Mover: config.Mover, Elsewhere: config.Elsewhere, OverloadsFollower: config.OverloadsFollower,
		FailWithoutMembers: failsWithoutMembers(ctx, config), FailIfSilent: config.Options.AnswersKeepalive,
	}
	c.Stream.IsBrief = isBrief(ctx, r)
	if config.Replaces != nil {
		c.Stream.Replaces = config.Replaces.conn()
		c.Stream.Overlaps = config.Replaces.call.IsOpen()
	}
	return c
}

// maxBriefTimeout is the longest timeout of a keepalive stream that is taken for a single renewal. Any other stream with
// such a timeout can keep a spare stream from the writes for that long.
const maxBriefTimeout = 15 * time.Second

// isBrief holds for downloads, and for single renewals such as KeepAliveOnce, which only their deadline tells from a lasting
// keepalive stream. Those can come in thousands, and gRPC queues them more cheaply and fairly than the policy can.
func isBrief(ctx context.Context, r rpc.Request) bool {
	deadline, hasDeadline := ctx.Deadline()
	isSingleRenewal := r.Kind == rpc.Keepalive && hasDeadline && time.Until(deadline) <= maxBriefTimeout
	return isSingleRenewal || r.Kind == rpc.Download
}

func kindOfStream(r rpc.Request) incident.Kind {
	if r.Kind == rpc.Watch {
		return incident.WatchStream
	}
	return incident.OtherStream
}

// CallerContext returns the context with which the stream was opened, for a call that is to have the same token and end.
func (s *Stream) CallerContext() context.Context { return s.caller }

// Attempt returns the record of the gRPC stream, or nil if the receiver is nil.
func (s *Stream) Attempt() *inflight.Call {
	if s == nil {
		return nil
	}
	return s.call
}

// conn is nil if another policy has routed the stream.
func (s *Stream) conn() *inflight.Conn {
	conn, _ := s.call.LatestSend()
	return conn
}

// DisableRetries keeps gRPC from retrying the stream transparently, which it does if the connection breaks before the
// member has seen the stream. RecvMsg then fails with Unavailable. grpc.ClientStream documents this effect of Context.
func (s *Stream) DisableRetries() { s.Context() }

// SendMsg implements grpc.ClientStream.
func (s *Stream) SendMsg(m any) error {
	if r, ok := m.(*pb.WatchRequest); ok {
		s.progress.onRequest(r)
	}
	return s.ClientStream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *Stream) RecvMsg(m any) error {
	if s.call.Kind == rpc.Download {
		// A download must not be ended once it has begun, which the headers show long before a large message is complete.
		_, _ = s.Header() // RecvMsg reports any error.
		s.call.NoteDownloading(time.Now())
		defer s.call.NoteReceived()
	}
	s.progress.onRead()
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return s.Fail(err)
	}
	s.call.NoteResult(nil)
	if r, ok := m.(*pb.WatchResponse); ok {
		s.call.Observe(r.GetHeader())
		s.HighWater().Observe(time.Now(), r.GetHeader())
		s.progress.onResponse(s.call, r)
	}
	if s.call.IsStreamedList() {
		s.call.Observe(rpc.ChunkHeader(m))
	}
	return nil
}

// Fail ends the stream and returns the error that its caller should see.
func (s *Stream) Fail(err error) error {
	if err = outcome(s.caller, s.call, err); s.endsWithCaller {
		s.events.End(err, 0)
	}
	return err
}

// Repetition takes the result of the first RecvMsg of a download, and the configuration that it was opened with. It reports
// whether the request should be sent again, after any pause that this needs, and returns the configuration for that.
//
// A stream that the policy has ended is repeated even if err is nil, because the rest of its responses would not arrive.
func (s *Stream) Repetition(config StreamConfig, err error) (_ StreamConfig, repeats bool) {
	why := context.Cause(s.call)
	r := result{
		Request: s.call.Request, method: config.Method, err: err, sent: true,
		ended: why != nil && why != context.Canceled, callerGaveUp: s.caller.Err() != nil, outage: s.SeesOutage(),
	}
	step := decide(r, config.Options)
	switch step {
	case repeatAtOnce:
		config.Attempt, repeats = config.Attempt+1, true
	case repeatAfterPause:
		config.Attempt++
		repeats = config.pauses.Wait(s.caller)
	case repeatAtNewestMember:
		atNewest := s.call.Request
		atNewest.AtNewest = true
		config.request, repeats = &atNewest, true
	case repeatAtOtherMember:
		config.Refusers, repeats = s.Refused(config.Refusers)
	}
	if repeats {
		s.events.OnFailure(s.call, cmp.Or(err, why), "it is repeated "+step.String())
	}
	return config, repeats
}

// Refused is for a stream that its member has refused. It returns the refusers for the next stream, and whether there is a
// member left for that. The receiver is nil for a stream that could not be opened, as with the next two methods.
func (s *Stream) Refused(earlier inflight.Refusers) (all inflight.Refusers, tryAnother bool) {
	if s == nil {
		return earlier, false
	}
	return s.call.Refused(earlier)
}

// SeesOutage reports whether the cluster has had a leader, and no member passes its checks now.
func (s *Stream) SeesOutage() bool { return s.placement().SeesOutage() }

// SeesQuorumAtInterval is [inflight.Policy.SeesQuorumAtInterval], and false for a stream that our policy has not placed.
func (s *Stream) SeesQuorumAtInterval() bool {
	policy := s.placement().Policy
	return policy != nil && policy.SeesQuorumAtInterval()
}

// RenewalLeader is [inflight.Policy.RenewalLeader] for the stream's connection. The term is zero if our policy has not placed it.
func (s *Stream) RenewalLeader(overloadsFollower bool) (term uint64, isHere bool) {
	conn, placed := s.call.LatestSend()
	if placed.Policy == nil {
		return 0, false
	}
	return placed.Policy.RenewalLeader(conn, overloadsFollower)
}

// SpansElection reports whether a leader has been lost and replaced since the stream was opened.
func (s *Stream) SpansElection() bool { return s.placement().SpansElection() }

func (s *Stream) placement() (placed inflight.Placement) {
	if s != nil {
		_, placed = s.call.LatestSend()
	}
	return placed
}

// IsFromOldTerm is [inflight.Call.IsFromOldTerm] for a response on the stream.
func (s *Stream) IsFromOldTerm(header *pb.ResponseHeader) bool { return s.call.IsFromOldTerm(header) }

// MayBeDeposed reports whether a response shows an older raft term than a usable member is in, or than a call has just seen.
func (s *Stream) MayBeDeposed(header *pb.ResponseHeader) bool {
	conn, placed := s.call.LatestSend()
	return s.IsFromOldTerm(header) || placed.Policy != nil && placed.Policy.Newest().HasJustShownLaterTerm(conn, header)
}

// IsOnFullConn reports whether the stream's connection has no room for another lasting one.
func (s *Stream) IsOnFullConn() bool {
	conn := s.conn()
	return conn != nil && !conn.Streams.HasRoom()
}

// SameMember returns the option for calls to the member of the stream, which must have had a response.
// It reports false, and has no effect, if another policy has routed the stream.
func (s *Stream) SameMember() (grpc.CallOption, bool) {
	conn := s.conn()
	return OnConn(conn), conn != nil
}

// MemberRevision returns the revision in a recent progress reply on the stream's connection, or zero.
func (s *Stream) MemberRevision(now time.Time) int64 { return sharedProgress(now, s.conn()) }

// NewestRevision returns the newest revision that a caller has seen, or zero. It can be that of another cluster.
func (s *Stream) NewestRevision() int64 {
	if _, placed := s.call.LatestSend(); placed.Policy != nil {
		if seen := placed.Policy.Newest().Load(); seen != nil {
			return seen.Revision
		}
	}
	return 0
}

// HighWater returns that of the stream's policy. A stream that our policy has not placed gets an empty one.
func (s *Stream) HighWater() *inflight.HighWater {
	if policy := s.placement().Policy; policy != nil {
		return policy.HighWater()
	}
	return &inflight.HighWater{}
}

// RunningSince returns since when the cluster has certainly not been restored, or nil.
func (s *Stream) RunningSince() *time.Time {
	if _, placed := s.call.LatestSend(); placed.Policy != nil {
		return placed.Policy.RunningSince()
	}
	return nil
}

// CanReopen reports whether another stream may succeed after err. It follows clientv3, which ends
// the streams that require a leader when their member has none. [inflight.ErrNoMember] is final too.
func CanReopen(err error) bool {
	code := status.Code(err)
	isAnAnswer := rpc.IsNoLeader(err) || errors.Is(err, inflight.ErrNoMember)
	return (code == codes.Unavailable || code == codes.Internal) && !isAnAnswer
}
