package watch

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const (
	// lastProgressWait is the longest that a gateway which is shutting down waits for the reply to its last progress request,
	// after the read in endAtShutdown has failed. It looks for the reply every lastProgressPoll.
	lastProgressWait, lastProgressPoll = 300 * time.Millisecond, 25 * time.Millisecond
	// maxShutdownWait limits the whole of endAtShutdown. The gateway waits for at most a second.
	maxShutdownWait = 800 * time.Millisecond

	// maxPart is the size at which a response is split. It is well below the 4 MiB that gRPC clients accept by default.
	maxPart = 1 << 20
	// maxGRPCBatch applies instead between the revisions for a client of gRPC, whose limit may be far lower. When the gateway
	// restarts or ends its stream, such a client asks for what it has missed, and that looks like any request for history.
	maxGRPCBatch = 64 << 10
	// maxRequestBacklog is how many messages may be queued for a client before its further requests have to wait. It bounds
	// the memory for a client that sends requests but does not read the responses.
	maxRequestBacklog = 1024

	// jsonHeader is what grpc-gateway makes of the Accept header, which our gateway gives every JSON request.
	jsonHeader = "grpcgateway-accept"
)

// gatewayClient is the [client] for a watch stream that the gateway forwards. It differs from [clientv3] in two ways: the
// gateway cannot log in for it, and the gateway can shut down while the client keeps running. In both cases the stream may
// have to end. endWithProgress then tells the client from where to resume.
type gatewayClient struct {
	stream *stream
	caller send.Caller
	user   string // The user whose token the stream carries, or empty if that is not known.
	// toldRevision is the newest revision in any response that the client has been given. Only receive uses it.
	toldRevision int64
}

// openForGateway opens a watch stream for a client of the gateway. open makes its first gRPC stream, and reopen the
// replacements.
func openForGateway(ctx context.Context, conn grpc.ClientConnInterface, open, reopen send.Opener, caller send.Caller) (*stream, error) {
	s := newStream(ctx, conn, reopen)
	g := &gatewayClient{stream: s, caller: caller, user: caller.UserOf(token.Of(ctx))}
	s.client = g
	s.session.SplitResponses(g.partSizes())
	s.session.SetInterruptedAt(caller.InterruptedAt())
	if err := s.start(send.StreamConfig{Open: open, Options: send.Options{FailWithoutMembers: true}}); err != nil {
		return nil, err
	}
	stop := caller.AtStop(g.endAtShutdown)
	context.AfterFunc(s.ctx, func() { stop() })
	return s, nil
}

func (g *gatewayClient) partSizes() resume.PartSizes {
	if g.isJSON() {
		return resume.PartSizes{Revisions: maxPart, Fragments: maxPart}
	}
	return resume.PartSizes{Revisions: maxGRPCBatch, Fragments: maxPart}
}

func (g *gatewayClient) isClientv3() bool { return compat.IsForwardedClientv3(g.stream.ctx) }

// beforeRequest waits while the client's backlog is full. It then records the newest revision that any client of the gateway
// has seen, so that a new watch does not report writes which this client already knows as past.
func (g *gatewayClient) beforeRequest() {
	s := g.stream
	for s.err == nil && s.session.Backlog() >= maxRequestBacklog {
		s.hasRoom.Wait()
	}
	s.session.NotBefore(s.latestOpen.NewestRevision())
}

// beforeResponse delays the creation response of a new watch while the member lags behind the revision that the client has
// seen. A linearizable read returns when the member has caught up.
func (g *gatewayClient) beforeResponse(a *attempt, opened *send.Stream, r *pb.WatchResponse) {
	if !r.GetCreated() {
		return
	}
	var read *pb.RangeRequest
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

// prepareReplacement makes the replacement fail if no member can be reached, so that the client learns of the outage. A
// clientv3 keeps waiting instead. It would not tell its application, but only resume its watches from older revisions than
// ours.
func (g *gatewayClient) prepareReplacement() send.Options {
	return send.Options{FailWithoutMembers: !g.isClientv3()}
}

// receive returns the next response. If the stream ends for the client to resume, it notes from where that will be, so that
// the next stream keeps within the client's receive limit. JSON has no such limit.
func (g *gatewayClient) receive(message *pb.WatchResponse) error {
	err := g.nextResponse(message)
	switch {
	case err == nil:
		g.toldRevision = max(g.toldRevision, message.GetHeader().GetRevision())
	case err == errResumeInClient && !g.isJSON():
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
			fill(message, r.WatchResponse)
			return nil
		}
		// The client creates the watch again on its next stream. Before this one ends, it gets a progress notification for
		// each watch, including the rejected one.
		if g.stream.update(g.endWithProgress); r.Progress != nil {
			fill(message, r.Progress)
			return nil
		}
	}
}

// onRejection opens a replacement if the token was at fault, and another member or a newer token may succeed. The rejection
// is held back until that has tried.
func (g *gatewayClient) onRejection(a *attempt, r *pb.WatchResponse, of resume.Creation) (sameCluster bool) {
	s := a.owner
	if tokenFault(r) == token.NotAtFault || of == resume.Unwanted {
		return a.state.OnResponse(r)
	}
	isNewest := a == s.newest()
	next, hasNext := g.nextToken(a, r, of)
	if isNewest && !hasNext {
		if of == resume.Recreated {
			a.ejectedStayLimit = g.stayForToken()
		}
		return a.state.OnResponse(r)
	}
	a.state.HoldRejections(true) // Only a rejection by the replacement is final.
	if sameCluster = a.state.OnResponse(r); sameCluster && isNewest {
		s.openReplacement(forToken, next)
	}
	if a.isInUse() {
		a.state.HoldRejections(false)
	}
	return sameCluster
}

// newerToken is a token that an attempt carries in place of the client's expired one. It comes from a later login of the
// same user on the same connection. That login can be another caller's, so the token only moves existing watches and creates
// no new one.
type newerToken struct {
	value     string
	rejection string // Why the members have rejected the previous token. A new watch is rejected with this reason.
}

// nextToken returns the token for the next attempt after a rejection, and whether there is any left to try.
//
// A member that has restarted has forgotten the simple tokens, so the same token is first tried once at each other member.
// After that, the watches that etcd has already allowed may move with a [newerToken].
func (g *gatewayClient) nextToken(a *attempt, rejection *pb.WatchResponse, of resume.Creation) (_ tokenState, exists bool) {
	isForNewWatch := of == resume.New || a.token.isForNewWatch && a != a.owner.Current
	if tokenFault(rejection) == token.Unknown {
		if refusers, tryAnother := a.stream.Refused(a.token.rejectedBy); tryAnother {
			return tokenState{loggedIn: a.token.loggedIn, newer: a.token.newer, rejectedBy: refusers, isForNewWatch: isForNewWatch}, true
		}
	}
	newest := g.caller.NewestToken(g.user)
	return tokenState{newer: &newerToken{newest, rejection.GetCancelReason()}}, !isForNewWatch && newest != "" && newest != token.Of(a.ctx)
}

// stayForToken returns how long the stream stays on an ejected member when no other member accepts its token. Only the client
// can log in, but it learns of that only when the stream ends. The more that end may cost it, the longer a stalled member
// gets to recover.
func (g *gatewayClient) stayForToken() time.Duration {
	switch {
	case g.willLogIn():
		return 0
	case g.isJSON():
		return maxJSONStayForToken // Its watch is one HTTP response, and it has to expect that to end.
	case g.isClientv3():
		return maxStayForToken // It may log in through another gateway, or have a fixed token.
	}
	return maxEjectedStay // It may never open another stream, like python3-etcd3.
}

// willLogIn reports whether the client is certain to recover if its stream ends. clientv3 resumes its watches, and logs in
// before each stream unless it was configured with a fixed token.
func (g *gatewayClient) willLogIn() bool { return g.isClientv3() && g.caller.CanLogIn() }

// isJSON reports whether the stream was translated from a JSON request. etcd tells that by the same header.
func (g *gatewayClient) isJSON() bool {
	md, _ := metadata.FromOutgoingContext(g.stream.ctx)
	return len(md[jsonHeader]) > 0
}

// isForClientToRecreate reports whether a response rejects a watch that the client should create again by itself. That helps
// in two cases: only the client can log in, and clientv3 reports the reason for a rejection only if it has sent the request
// itself. The stream then ends after progress notifications, see [gatewayClient.endWithProgress].
func (g *gatewayClient) isForClientToRecreate(r resume.Response) bool {
	isForToken := r.GetCanceled() && tokenFault(r.WatchResponse) != token.NotAtFault
	if r.Kind == resume.Rejection {
		return isForToken || g.isClientv3()
	}
	return isForToken && g.movedWithNewerToken()
}

// movedWithNewerToken reports whether the stream of a client that can log in has failed over with a [newerToken], and so
// rejects new watches. With a direct connection, that client would have logged in for a new stream, and could create them.
func (g *gatewayClient) movedWithNewerToken() bool {
	s := g.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newest().token.newer != nil && g.willLogIn()
}

// endWithProgress ends the stream after a progress notification for each watch that has advanced. Without those, the client
// would resume a quiet watch from its last event, whose revision may be compacted.
func (g *gatewayClient) endWithProgress() {
	g.stream.session.ReportProgress()
	g.stream.fail(errResumeInClient)
}

// endAtShutdown prepares the client for resuming at the next gateway. It reads at the oldest revision from which the client
// would resume by itself. Only if that fails, as after a compaction, does the stream end with progress notifications,
// because an application that has not asked for them may not expect a response without events.
func (g *gatewayClient) endAtShutdown() {
	s := g.stream
	var check *pb.RangeRequest
	var asked *attempt
	var isReplyDue func() bool
	s.update(func() {
		check = s.session.CompactionCheck()
		asked, isReplyDue = s.Current, s.Current.state.RequestLastProgress(time.Now())
	})
	if check == nil {
		return // The stream has ended.
	}
	ctx, cancel := context.WithTimeout(s.ctx, maxShutdownWait)
	defer cancel()
	if _, err := pb.NewKVClient(s.conn).Range(ctx, check); err == nil {
		return
	}
	ctx, cancel = context.WithTimeout(ctx, lastProgressWait)
	defer cancel()
	for mayAdvance := true; mayAdvance && ctx.Err() == nil; {
		send.Sleep(ctx, lastProgressPoll)
		s.update(func() { mayAdvance = isReplyDue() || s.newest() != asked }) // A replacement requests progress by itself.
	}
	s.update(g.endWithProgress)
}
