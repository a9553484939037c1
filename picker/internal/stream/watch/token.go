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

// tokenPropagationDelay is how long after a login a lagging member may still reject the new token. clientv3 logs in for each
// watch stream, and would abandon a watch that reaches such a member. So within this time a rejection is retried.
const tokenPropagationDelay = 2 * time.Second

// tokenRejections records when the members began to reject the client's token as unknown, in Unix nanoseconds. It is zero
// while they accept it.
type tokenRejections struct{ since atomic.Int64 }

// shouldReopen takes in a response, and reports whether it rejects a token that may only be too new for the member.
func (f *tokenRejections) shouldReopen(now time.Time, r *pb.WatchResponse) bool {
	if tokenFault(r) != token.Unknown {
		if r.GetCreated() {
			f.since.Store(0)
		}
		return false
	}
	f.since.CompareAndSwap(0, now.UnixNano())
	return now.Sub(time.Unix(0, f.since.Load())).Abs() < tokenPropagationDelay // The clock can be set back.
}

func tokenFault(r *pb.WatchResponse) token.Fault { return token.FaultOf(r.GetCancelReason()) }

var errTokenRejected = status.Error(codes.Unavailable, rpctypes.ErrGRPCInvalidAuthToken.Error())

// tokenState is what is known about the token of one attempt. A gRPC stream keeps the token that it was opened with. A
// replacement reuses the client's latest token, so a failover needs no login while that is valid.
type tokenState struct {
	// loggedIn is when the token was fetched for this attempt, or zero if an older one is reused. After a series of logins
	// whose tokens were all rejected, it is the time of the first.
	loggedIn time.Time
	accepted bool // The member has created a watch with this token.
	renewing bool // A login for the next attempt is in flight.
	// rejectedBy has the members that have rejected this token as unknown, or the stream for lack of a leader.
	rejectedBy inflight.Refusers

	// The following fields are only for clients of the gateway, see gateway.go.
	newer         *newerToken // It is nil if the attempt has the client's own token.
	isForNewWatch bool        // The stream moves only because a new watch was rejected, for which no newerToken may be used.
}

// loginMayHelp reports whether the member might accept a watch that it has rejected, if the client logged in again.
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
	// Old releases of etcd give no reason for a rejection. The official client would have logged in before resuming the
	// watch.
	return of == resume.Recreated && t.loggedIn.IsZero()
}

// afterLogin returns the state for the token that replaces this one, and was fetched at the given time.
func (t tokenState) afterLogin(fetched time.Time) tokenState {
	if t.loggedIn.IsZero() || t.accepted {
		return tokenState{loggedIn: fetched}
	}
	return tokenState{loggedIn: t.loggedIn}
}
