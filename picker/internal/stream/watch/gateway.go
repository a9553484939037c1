package watch

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const (
	// lastProgressWait is how much longer than for a read a gateway that shuts down waits for a last progress reply.
	lastProgressWait = 300 * time.Millisecond
	// maxHandOverWait limits both. The gateway closes its connections about 100 ms later.
	maxShutdownWait = 800 * time.Millisecond

	// maxFragment is well below the 4 MiB that gRPC clients accept by default.
	maxFragment = 1 << 20
	// maxRequestBacklog stops the requests of a client that does not read the answers.
	maxRequestBacklog = 1024
)

// gatewayClient is a client of the gateway. The gateway cannot log in for it, and may stop before it does.
type gatewayClient struct {
	stream *stream
	caller send.Caller
	user   string // Whose token it has sent, if that is known.
}

func openForGateway(ctx context.Context, conn grpc.ClientConnInterface, open, reopen send.Opener, caller send.Caller) (*stream, error) {
	s := newStream(ctx, conn, reopen)
	g := &gatewayClient{stream: s, caller: caller, user: caller.UserOf(token.Of(ctx))}
	s.client = g
	s.session.SplitResponses(maxFragment)
	if err := s.start(send.StreamConfig{Open: open, Options: send.Options{FailWithoutMembers: true}}); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(caller.Stopping(), g.endAtShutdown)
	context.AfterFunc(s.ctx, func() { stop() })
	return s, nil
}

func (g *gatewayClient) isClientv3() bool { return compat.IsForwardedClientv3(g.stream.ctx) }

func (g *gatewayClient) beforeRequest() {
	s := g.stream
	for s.err == nil && s.session.Backlog() >= maxRequestBacklog {
		s.hasRoom.Wait()
	}
	s.session.NotBefore(s.latestOpen.NewestRevision())
}

// beforeResponse holds back the creation of a watch while its member is behind what the client has seen.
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
	caughtUp, _ := pb.NewKVClient(a.owner.conn).Range(ctx, read, sameMember) // Without it, the watch begins early.
	a.update(func() { a.state.OnCatchUpRead(r, caughtUp) })
}

// onStaleToken leaves the login to the client.
func (g *gatewayClient) onStaleToken(a *attempt) {
	if s := g.stream; a == s.Current && token.Of(s.ctx) != "" {
		s.fail(errResumeInClient)
	}
}

// prepareReplacement lets the client hear that no member is connected. clientv3 would not tell its application, but
// only resume its watches from older revisions than ours.
func (g *gatewayClient) prepareReplacement() send.Options {
	return send.Options{FailWithoutMembers: !g.isClientv3()}
}

func (g *gatewayClient) receive(message *pb.WatchResponse) error {
	for {
		r, err := g.stream.nextResponse()
		if err != nil {
			return err
		}
		if !g.isForClientToRecreate(r) {
			fill(message, r.WatchResponse)
			return nil
		}
		// The client does that on a new stream. It first learns where to resume each watch, also this one.
		if g.stream.update(g.endWithProgress); r.Progress != nil {
			fill(message, r.Progress)
			return nil
		}
	}
}

func (g *gatewayClient) onRejection(a *attempt, r *pb.WatchResponse, of resume.Creation) (sameCluster bool) {
	s := a.owner
	if tokenFault(r) == token.NotAtFault || of == resume.Unwanted {
		return a.state.OnResponse(r)
	}
	isNewest := a == s.newest()
	next, hasNext := g.nextToken(a, r, of)
	if isNewest && !hasNext {
		if of == resume.Recreated {
			a.token.clientLogin = g.clientLogin()
		}
		return a.state.OnResponse(r)
	}
	a.state.HoldRejections(true) // The replacement has the last word.
	if sameCluster = a.state.OnResponse(r); sameCluster && isNewest {
		s.openReplacement(forToken, next)
	}
	if a.isInUse() {
		a.state.HoldRejections(false)
	}
	return sameCluster
}

// newerToken stands for the client's own. It can be another caller's, so it creates no new watch.
type newerToken struct {
	value     string
	rejection string // Why the members have refused the token before it. New watches are told that.
}

// nextToken tries a token at each member once. After that, the watches that etcd has allowed before may move
// with a newer token of the same user, from a login on the same connection.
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

// clientLogin relies on clientv3 resuming its watches, and logging in before each stream unless it was given a token.
func (g *gatewayClient) clientLogin() clientLogin {
	switch {
	case !g.isClientv3():
		return loginUnlikely
	case g.caller.CanLogIn():
		return loginCertain
	}
	return loginPossible // It may use several gateways.
}

// isForClientToRecreate reports whether the client should create a watch again that we could not. Only it can
// log in, and clientv3 reports the reason of a refusal only if it has sent the request itself.
func (g *gatewayClient) isForClientToRecreate(r resume.Response) bool {
	isForToken := r.GetCanceled() && tokenFault(r.WatchResponse) != token.NotAtFault
	if r.Kind == resume.Rejection {
		return isForToken || g.isClientv3()
	}
	return isForToken && g.movedWithNewerToken()
}

// hasSparedALogin reports whether the stream has failed over with a newer token. On a connection of its own, the
// client would have logged in for another stream, on which it could create new watches.
func (g *gatewayClient) movedWithNewerToken() bool {
	s := g.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newest().token.newer != nil && g.clientLogin() == loginCertain
}

// handOver ends the stream after it has told the client where to resume each watch. The last revision
// that the client knows of a quiet watch may be compacted.
func (g *gatewayClient) endWithProgress() {
	g.stream.session.ReportProgress()
	g.stream.fail(errResumeInClient)
}

// handOverAtShutdown lets the client resume at the next gateway from the current revision, unless its own will do.
// An application that has not asked for progress may not expect a response without events.
func (g *gatewayClient) endAtShutdown() {
	s := g.stream
	var check *pb.RangeRequest
	s.update(func() {
		check = s.session.CompactionCheck()
		s.Current.state.RequestProgress(time.Now())
	})
	if check == nil {
		return // The stream has ended.
	}
	ctx, cancel := context.WithTimeout(s.ctx, maxShutdownWait)
	defer cancel()
	if _, err := pb.NewKVClient(s.conn).Range(ctx, check); err != nil {
		send.Sleep(ctx, lastProgressWait)
		s.update(g.endWithProgress)
	}
}
