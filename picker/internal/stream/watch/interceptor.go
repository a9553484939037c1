// Package watch is for the picker, and moves a watch stream to another member, so that its watches neither miss nor
// repeat an event. Package handover explains attempts and replacements. This package does the I/O, and package resume
// keeps track of the watches.
//
// A failover goes like this:
//
//  1. The policy finds the member suspect, and calls Advise on the current attempt.
//  2. planWithoutReplacement decides on a replacement, which the policy places on another member.
//  3. The resume.Session creates each watch there, from the last revision through which that watch is complete.
//  4. While both attempts are open, the session takes each event from the one that has it first.
//  5. A progress reply shows that the replacement has caught up, and planWithReplacement promotes it. Progress is
//     requested only from a member whose version is known to reply reliably. With others, a second without missed events
//     counts instead. If the replacement never gets all watches, it is promoted 30 s after the old member's ejection.
//
// The files are:
//
//	interceptor.go  which callers get a stream that moves
//	stream.go       the stream that the client sees, which carries out the decisions of move.go
//	move.go         when to open, promote and drop a replacement
//	attempt.go      the goroutines of one gRPC stream
//	clientv3.go     what is special if the client is clientv3 in this process
//	gateway.go      what is special if it is a client of the gateway
//	token.go        what follows a rejected watch
//	events.go       why a stream has moved or ended, for its client and the log
//	shutdown.go     what a stopping gateway tells its clients
//	history.go      the reads that detect a restored cluster, or let a compacted watch continue
//	version.go      the call that finds out whether the member's progress replies are reliable
//
// One lock per stream guards all of its state, and nothing that blocks runs under it.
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

// Interceptor opens the watch streams of one client, and holds the state that they share. The zero value is ready for use.
type Interceptor struct {
	rejections tokenRejections
	stop       sharedStop
}

// Intercept is the grpc.StreamClientInterceptor for watch streams. The streams of clientv3's Watcher and of the gateway's
// clients move by themselves. Any other caller gets a plain stream, which the policy ends when its member fails.
func (w *Interceptor) Intercept(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	// compat.LogIn only pretends to open a stream, because clientv3 logs in before it does.
	if desc == compat.LoginOnly {
		return compat.LoggedIn(ctx), nil
	}
	opener := func(opts ...grpc.CallOption) send.Opener {
		return func(ctx context.Context) (grpc.ClientStream, error) { return open(ctx, desc, cc, method, opts...) }
	}
	// On a replacement, etcd sends all events that a watch has missed in one message. The application's limit on the message
	// size was not chosen for that, so it is lifted. Asking for fragments would not do, because they can have 2 MiB.
	openNext := opener(append(slices.Clip(opts), grpc.MaxCallRecvMsgSize(math.MaxInt32))...)
	switch options := send.OptionsOf(opts); {
	case options.ForGateway():
		return w.openForGateway(ctx, cc, opener(opts...), openNext, options)
	case !compat.Check().AllowsMovingWatches():
		return download.Open(ctx, send.StreamConfig{Method: method, Open: opener(opts...), Mover: immobile{}})
	case compat.IsWatcher(ctx):
		return openForClientv3(ctx, cc, opener(opts...), openNext)
	}
	s, err := send.OpenStream(ctx, send.StreamConfig{Method: method, Open: opener(opts...)})
	if err != nil {
		return nil, err
	}
	return &rawStream{Stream: s, rejections: &w.rejections}, nil
}

// immobile is an inflight.Mover that ignores all advice, so that its stream stays on its member as with the official client.
// It is for a release of clientv3 with which watches cannot move. If the policy ended the stream instead, clientv3 would
// resume its watches from revisions that may be compacted.
type immobile struct{}

// Advise implements inflight.Mover.
func (immobile) Advise(inflight.Advice) {}

// rawStream is a watch stream whose caller resumes the watches itself. If the member rejects a token that it may not know
// yet, the stream fails as unavailable, so that the caller tries again.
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
