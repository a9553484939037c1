package watch

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/resume"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// A proxy cannot log in for its client, and does not outlive its own process. This file has what it does instead.

const (
	// lastProgressWait is how much longer than for a read a proxy that shuts down waits for a last progress reply.
	lastProgressWait = 300 * time.Millisecond
	// maxHandOverWait limits both. The gateway closes its connections about 100 ms later.
	maxHandOverWait = 800 * time.Millisecond
)

// onProxiedRefusal passes a refusal to the session, and keeps it from the client while another stream may help.
func (a *attempt) onProxiedRefusal(r *pb.WatchResponse, of resume.Creation) (sameCluster bool) {
	s := a.owner
	if tokenFault(r) == token.NotAtFault || of == resume.Unwanted {
		return a.state.OnResponse(r)
	}
	isNewest := a == s.newest()
	next, hasNext := a.nextToken(r, of)
	if isNewest && !hasNext {
		if of == resume.Recreated {
			a.token.clientLogin = s.clientLogin()
		}
		return a.state.OnResponse(r)
	}
	a.state.HoldRefusals(true) // The replacement has the last word.
	if sameCluster = a.state.OnResponse(r); sameCluster && isNewest {
		s.openReplacement(forToken, next)
	}
	if a.isInUse() {
		a.state.HoldRefusals(false)
	}
	return sameCluster
}

// newerToken stands for the client's own. It can be another caller's, so it creates no new watch.
type newerToken struct {
	value   string
	refusal string // Why the members have refused the token before it. New watches are told that.
}

// nextToken tries a token at each member once. After that, the watches that etcd has allowed before may move
// with a newer token of the same user, from a login on the same connection.
func (a *attempt) nextToken(refusal *pb.WatchResponse, of resume.Creation) (_ tokenState, exists bool) {
	s, isForNewWatch := a.owner, of == resume.New || a.token.isForNewWatch && a != a.owner.current
	if tokenFault(refusal) == token.Unknown {
		if refusers, tryAnother := a.stream.Refused(a.token.refusers); tryAnother {
			return tokenState{loggedIn: a.token.loggedIn, newer: a.token.newer, refusers: refusers, isForNewWatch: isForNewWatch}, true
		}
	}
	newest := s.caller.NewestToken(s.user)
	return tokenState{newer: &newerToken{newest, refusal.GetCancelReason()}}, !isForNewWatch && newest != "" && newest != token.Of(a.ctx)
}

// clientLogin relies on clientv3 resuming its watches, and logging in before each stream unless it was given a token.
func (s *stream) clientLogin() clientLogin {
	switch {
	case !compat.IsProxiedClientv3(s.ctx):
		return loginUnlikely
	case s.caller.CanLogIn():
		return loginCertain
	}
	return loginPossible // It may use several proxies.
}

// endsWithoutMembers reports whether the client is to hear that no member is connected. clientv3 would not tell
// its application, but only resume its watches from older revisions than ours.
func (s *stream) endsWithoutMembers() bool { return s.isProxied() && !compat.IsProxiedClientv3(s.ctx) }

// isForClientToRecreate reports whether the client should create a watch again that we could not. Only it can
// log in, and clientv3 reports the reason of a refusal only if it has sent the request itself.
func (s *stream) isForClientToRecreate(r resume.Response) bool {
	isForToken := r.GetCanceled() && tokenFault(r.WatchResponse) != token.NotAtFault
	if r.Kind == resume.Refusal {
		return isForToken || compat.IsProxiedClientv3(s.ctx)
	}
	return isForToken && s.hasSparedALogin()
}

// hasSparedALogin reports whether the stream has failed over with a newer token. On a connection of its own, the
// client would have logged in for another stream, on which it could create new watches.
func (s *stream) hasSparedALogin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newest().token.newer != nil && s.clientLogin() == loginCertain
}

// handOver ends the stream after it has told the client where to resume each watch. The last revision
// that the client knows of a quiet watch may be compacted.
func (s *stream) handOver() {
	s.session.ReportProgress()
	s.fail(errResumeInClient)
}

// handOverAtShutdown lets the client resume at the next proxy from the current revision, unless its own will do.
// An application that has not asked for progress may not expect a response without events.
func (s *stream) handOverAtShutdown() {
	var check *pb.RangeRequest
	s.update(func() {
		check = s.session.CompactionCheck()
		s.current.state.RequestProgress(time.Now())
	})
	if check == nil {
		return // The stream has ended.
	}
	ctx, cancel := context.WithTimeout(s.ctx, maxHandOverWait)
	defer cancel()
	if _, err := pb.NewKVClient(s.conn).Range(ctx, check); err != nil {
		send.Sleep(ctx, lastProgressWait)
		s.update(s.handOver)
	}
}
