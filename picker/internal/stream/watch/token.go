package watch

import (
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// tokenPropagationDelay is how long a member may not know a token yet. clientv3 logs in again for each watch
// stream, and would give a watch up that comes to a member which has not heard of that login.
const tokenPropagationDelay = 2 * time.Second

// tokenRefusals records when members began to reject the client's token, in nanoseconds of the epoch.
// It is zero while they accept it.
type tokenRejections struct{ since atomic.Int64 }

// again reports whether a watch that was answered with r is to be opened again.
func (f *tokenRejections) shouldReopen(now time.Time, r *pb.WatchResponse) bool {
	if tokenFault(r) != token.Unknown {
		if r.GetCreated() {
			f.since.Store(0)
		}
		return false
	}
	f.since.CompareAndSwap(0, now.UnixNano())
	return now.Sub(time.Unix(0, f.since.Load())).Abs() < tokenPropagationDelay // the clock may be set
}

func tokenFault(r *pb.WatchResponse) token.Fault { return token.FaultOf(r.GetCancelReason()) }

var errTokenRejected = status.Error(codes.Unavailable, rpctypes.ErrGRPCInvalidAuthToken.Error())

// staleTokenAfter is how long a new stream may go unanswered before its token is taken for the cause. A
// restored member does not refuse an old token, but waits for the raft index in it.
const staleTokenAfter = 2 * time.Second

// tokenState is what is known about the token of one gRPC stream, which keeps the one that it was opened with.
// A replacement reuses the client's, so a failover needs no login while that is valid.
type tokenState struct {
	loggedIn time.Time // When it, or the first of a series of refused ones, was fetched. Zero if it is reused.
	accepted bool      // The member has created a watch.
	renewing bool

	// These are for the client of the gateway, see gateway.go.
	newer         *newerToken // Nil if the stream has the client's own token.
	rejectedBy    inflight.Refusers
	clientLogin   clientLogin
	isForNewWatch bool // The stream moves only because a new watch was refused, which no newer token may help.
}

// mayCause reports whether a new token could turn a refusal into a watch.
func (t tokenState) loginMayHelp(now time.Time, rejection *pb.WatchResponse, of resume.Creation) bool {
	mayHaveAged := t.loggedIn.IsZero() || t.accepted
	switch fault := tokenFault(rejection); {
	case of == resume.Unwanted:
		return false
	case fault == token.Unknown:
		return mayHaveAged || now.Sub(t.loggedIn) < tokenPropagationDelay
	case fault == token.Useless:
		return mayHaveAged
	}
	// Old members give no reason, and the official client would have logged in.
	return of == resume.Recreated && t.loggedIn.IsZero()
}

// successor describes a token that was fetched at the given time in place of this one.
func (t tokenState) afterLogin(fetched time.Time) tokenState {
	if t.loggedIn.IsZero() || t.accepted {
		return tokenState{loggedIn: fetched}
	}
	return tokenState{loggedIn: t.loggedIn}
}

// checkForStaleToken has the client log in if a new stream is not answered.
func (a *attempt) checkForStaleToken(now time.Time) {
	reused := a.token.loggedIn.IsZero() && !a.token.renewing
	if a.hasResponded || !reused || now.Sub(a.opened) < staleTokenAfter || !a.state.AwaitsCreation() {
		return
	}
	a.owner.client.onStaleToken(a)
}
