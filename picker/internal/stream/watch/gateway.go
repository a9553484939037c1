package watch

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const (
	// maxPart is the size at which a response is split. It is well below the 4 MiB that gRPC clients accept by default.
	maxPart = 1 << 20
	// maxGRPCBatch applies instead between the revisions for a client of gRPC, whose limit may be far lower. When the gateway
	// restarts or ends its stream, such a client asks for what it has missed, and that looks like any request for history.
	maxGRPCBatch = 64 << 10
	// maxBacklogBatch applies to the revisions that a watch has missed in a move or a stall. Every client takes that much,
	// and it still joins small revisions: Rust's HTTP/2 library closes a connection with too many unread frames of under
	// 256 bytes.
	maxBacklogBatch = 2 << 10
	// maxRequestBacklog is how many messages may be queued for a client before its further requests have to wait. It bounds
	// the memory for a client that sends requests but does not read the responses.
	maxRequestBacklog = 1024
)

// gatewayClient is the [client] for a watch stream that the gateway forwards. It differs from [clientv3] in two ways: the
// gateway cannot log in for it, and the gateway can shut down while the client keeps running. In both cases the stream may
// have to end. endWithProgress then tells the client from where to resume.
type gatewayClient struct {
	stream *stream
	caller send.Caller
	stop   *sharedStop
	// toldRevision is the newest revision in any response that the client has been given. Only receive uses it.
	toldRevision int64
}

// openForGateway opens a watch stream for a client of the gateway. open makes its first gRPC stream, and openNext the
// replacements.
func (w *Interceptor) openForGateway(ctx context.Context, conn grpc.ClientConnInterface, open, openNext send.Opener, options send.Options) (*stream, error) {
	s, caller := newStream(ctx, conn, openNext, options), options.Caller
	g := &gatewayClient{stream: s, caller: caller, stop: &w.stop}
	s.client = g
	s.session.SplitResponses(g.partSizes())
	s.session.SetInterruptedAt(caller.InterruptedAt())
	if err := s.start(send.StreamConfig{Open: open, Options: options}); err != nil {
		return nil, err
	}
	stop := caller.AtStop(g.endAtShutdown)
	context.AfterFunc(s.ctx, func() { stop() })
	return s, nil
}

func (g *gatewayClient) partSizes() resume.PartSizes {
	if g.stream.planner.IsJSON() {
		return resume.PartSizes{Revisions: maxPart, Fragments: maxPart} // After a move, each revision is a part.
	}
	return resume.PartSizes{Revisions: maxGRPCBatch, Backlog: maxBacklogBatch, Fragments: maxPart}
}

// beforeRequest waits while the client's backlog is full. It then records the newest revision that any client of the gateway
// has seen, so that a new watch does not report writes which this client already knows as past.
func (g *gatewayClient) beforeRequest() {
	s := g.stream
	for s.err == nil && s.session.Backlog() >= maxRequestBacklog {
		s.hasRoom.Wait()
	}
	s.session.NotBefore(s.latestOpen.NewestRevision())
}

// beforeResponse leaves a member that reports an old raft term, if the stream is new.
//
// It also delays the creation response of a new watch while the member lags behind the revision that the client has
// seen. A linearizable read returns when the member has caught up.
func (g *gatewayClient) beforeResponse(a *attempt, opened *send.Stream, r *pb.WatchResponse) {
	if !r.GetCreated() {
		return
	}
	var read *pb.RangeRequest
	if opened.IsFromOldTerm(r.GetHeader()) {
		a.update(a.leaveOldTerm)
	}
	a.update(func() { read = a.state.TakeCatchUpRead(r) })
	if read == nil {
		return
	}
	ctx, cancel := context.WithTimeout(a.ctx, catchUpTimeout)
	defer cancel()
	sameMember, _ := opened.SameMember()
	caughtUp, _ := pb.NewKVClient(a.owner.conn).Range(ctx, read, sameMember) // After an error, the watch begins too early.
	a.update(func() { a.state.OnCatchUpRead(r, caughtUp) })
}

// leaveOldTerm opens a new stream again at another member. Once the client has had a response, its watches stay.
func (a *attempt) leaveOldTerm() {
	s := a.owner
	if step, plan := a.after(reopen.ErrOldTerm, a.standing()); step == reopen.RetryNow && plan.IsOpening() && s.Replacement == nil {
		s.replaceCurrent(plan)
	}
}

func (*gatewayClient) prepareReplacement() {}

// receive returns the next response. If the stream ends for the client to resume, it notes from where that will be, so that
// the next stream keeps within the client's receive limit. JSON has no such limit.
func (g *gatewayClient) receive(message *pb.WatchResponse) error {
	err := g.nextResponse(message)
	switch {
	case err == nil:
		g.toldRevision = max(g.toldRevision, message.GetHeader().GetRevision())
	case resumesInClient(err) && !g.stream.planner.IsJSON():
		g.caller.NoteInterruption(g.toldRevision)
	}
	return err
}

// nextResponse returns the session's next response. In place of a rejection that only the client can overcome, it ends the
// stream.
func (g *gatewayClient) nextResponse(message *pb.WatchResponse) error {
	for {
		r, err := g.stream.nextResponse()
		if err != nil {
			return err
		}
		if !g.isForClientToRecreate(r) {
			g.stream.noteResponse(r)
			fill(message, r.WatchResponse)
			return nil
		}
		// The client creates the watch again on its next stream. Before this one ends, it gets a progress notification for
		// each watch, including the rejected one.
		if g.stream.update(func() { g.endWithProgress(r) }); r.Progress != nil {
			fill(message, r.Progress)
			return nil
		}
	}
}

// isForClientToRecreate reports whether a response rejects a watch that the client should create again by itself. That helps
// in two cases: only the client can log in, and clientv3 reports the reason for a rejection only if it has sent the request
// itself. The stream then ends after progress notifications, see [gatewayClient.endWithProgress].
func (g *gatewayClient) isForClientToRecreate(r resume.Response) bool {
	isForToken := r.GetCanceled() && tokenFault(r.WatchResponse) != token.NotAtFault
	if r.Kind == resume.Rejection {
		return isForToken || g.stream.planner.IsClientv3()
	}
	return isForToken && g.hasMissedLogin()
}

// hasMissedLogin reports whether a client that can log in would have done so on a direct connection, for a new stream. That is
// so if its token has not been accepted since the stream broke, as in a restart, or since it failed over with a borrowed token.
// Any other move is no reason to end the stream, because its working watches would not outlast a login that fails.
func (g *gatewayClient) hasMissedLogin() bool {
	s := g.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	return (s.hasBroken || s.newest().plan.IsBorrowed()) && s.planner.WillLogIn()
}

// endWithProgress ends the stream after a progress notification for each watch that has advanced. Without those, the client
// would resume a quiet watch from its last event, whose revision may be compacted.
func (g *gatewayClient) endWithProgress(rejection resume.Response) {
	why := errWatchRefused
	if tokenFault(rejection.WatchResponse) != token.NotAtFault {
		why = errExpiredToken
	}
	g.stream.session.ReportProgress()
	g.stream.fail(why)
}
