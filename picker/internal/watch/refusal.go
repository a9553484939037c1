package watch

import (
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/resume"
	"github.com/quorumwise/quorumwise/picker/internal/route"
)

// newToken is how long a member may not know a token yet. clientv3 logs in again for each watch
// stream, and would give a watch up that comes to a member which has not heard of that login.
const newToken = 2 * time.Second

// refusals are since when all watches of a client are refused for their token, in nanoseconds of the
// epoch; 0: they are not.
type refusals struct{ since atomic.Int64 }

// again reports whether a watch that was answered with r is to be opened again.
func (f *refusals) again(now time.Time, r *pb.WatchResponse) bool {
	if tokenFault(r) != route.TokenUnknown {
		if r.GetCreated() {
			f.since.Store(0)
		}
		return false
	}
	f.since.CompareAndSwap(0, now.UnixNano())
	return now.Sub(time.Unix(0, f.since.Load())).Abs() < newToken // the clock may be set
}

func tokenFault(r *pb.WatchResponse) route.TokenFault { return route.TokenFaultOf(r.GetCancelReason()) }

var errTokenRefused = status.Error(codes.Unavailable, rpctypes.ErrGRPCInvalidAuthToken.Error())

// staleTokenAfter is how long a new stream may go unanswered before its token is taken for the cause. A
// restored member does not refuse an old token, but waits for the raft index in it.
const staleTokenAfter = 2 * time.Second

// token is what is known about the token of one gRPC stream, which keeps the one that it was opened with.
// A replacement reuses the client's, so a failover needs no login while that is valid.
type token struct {
	loggedIn time.Time // When it, or the first of a series of refused ones, was fetched. Zero if it is reused.
	accepted bool      // The member has created a watch.
	refused  bool      // The member has refused a watch because of it.
	renewing bool
}

// mayCause reports whether a new token could turn a refusal into a watch.
func (t token) mayCause(now time.Time, refusal *pb.WatchResponse, of resume.Creation) bool {
	mayHaveAged := t.loggedIn.IsZero() || t.accepted
	switch fault := tokenFault(refusal); {
	case of == resume.Unwanted:
		return false
	case fault == route.TokenUnknown:
		return mayHaveAged || now.Sub(t.loggedIn) < newToken
	case fault == route.TokenUseless:
		return mayHaveAged
	}
	// Old members give no reason, and the official client would have logged in.
	return of == resume.Recreated && t.loggedIn.IsZero()
}

// successor describes a token that was fetched at the given time in place of this one.
func (t token) successor(fetched time.Time) token {
	if t.loggedIn.IsZero() || t.accepted {
		return token{loggedIn: fetched}
	}
	return token{loggedIn: t.loggedIn}
}

// onRefusal passes a refusal to the session, and keeps it from the client while a new token may help.
func (a *attempt) onRefusal(r *pb.WatchResponse) (sameCluster bool) {
	creation := a.state.NextCreation()
	a.token.refused = a.token.refused || tokenFault(r) != route.TokenNotAtFault
	switch {
	case a.owner.proxied && tokenFault(r) == route.TokenUseless: // Only the client can log in.
	case a.token.renewing || !a.token.mayCause(time.Now(), r, creation):
	case a == a.owner.newest():
		a.renewToken()
	case creation == resume.New:
		a.state.HoldRefusals(true) // The replacement has the last word.
		defer a.state.HoldRefusals(false)
	}
	return a.state.OnResponse(r)
}

// isForClientToRecreate reports whether the client of a proxy should create a watch again that we could not. Only it
// can log in, and clientv3 reports the reason of a refusal only if it has sent the request itself.
func (s *stream) isForClientToRecreate(refusal *pb.WatchResponse) bool {
	return tokenFault(refusal) != route.TokenNotAtFault || compat.IsProxiedWatcher(s.ctx)
}

// checkForStaleToken has the client log in if a new stream is not answered.
func (a *attempt) checkForStaleToken(now time.Time) {
	reused := a.token.loggedIn.IsZero() && !a.token.renewing
	if a.answered || !reused || now.Sub(a.opened) < staleTokenAfter || !a.state.AwaitsCreation() {
		return
	}
	if s := a.owner; !s.proxied {
		a.renewToken()
	} else if md, _ := metadata.FromOutgoingContext(s.ctx); a == s.current && len(md[rpctypes.TokenFieldNameGRPC]) > 0 {
		s.fail(errResumeInClient)
	}
}

// latestLogin is when the token was fetched that a renewal has just given. That of a proxy's client is as old as its stream.
func (s *stream) latestLogin() time.Time {
	if s.proxied {
		return s.began
	}
	return time.Now()
}

// renewToken logs in and opens a replacement. If the login is refused, so are the watches. A proxy
// cannot log in, and only tries the same token again.
func (a *attempt) renewToken() {
	s := a.owner
	a.token.renewing = true
	a.state.HoldRefusals(true)
	s.running.Go(func() {
		err := compat.LogIn(a.ctx, s.conn)
		for route.CanReopen(err) && route.Sleep(a.ctx, maxReopenPause) {
			err = compat.LogIn(a.ctx, s.conn)
		}
		a.update(func() {
			next := a.token.successor(s.latestLogin())
			if err == nil && a == s.newest() {
				s.openReplacement(forToken, next)
			}
			a.token.renewing, a.token.loggedIn = false, next.loggedIn
			if a.isInUse() {
				a.state.HoldRefusals(false)
			}
		})
	})
}
