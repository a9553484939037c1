package watch

import (
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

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
	return now.Sub(time.Unix(0, f.since.Load())).Abs() < reopen.TokenPropagationDelay // The clock can be set back.
}

func tokenFault(r *pb.WatchResponse) token.Fault { return token.FaultOf(r.GetCancelReason()) }

var errTokenRejected = status.Error(codes.Unavailable, rpctypes.ErrGRPCInvalidAuthToken.Error())

// onRejection passes the member's rejection of a create request to the session, and returns the result of
// [resume.Stream.OnResponse]. It keeps the rejection from the client while another attempt may succeed.
func (a *attempt) onRejection(r *pb.WatchResponse) (sameCluster bool) {
	s, of := a.owner, a.state.NextCreation()
	if of == resume.Unwanted || a.loggingIn {
		return a.state.OnResponse(r)
	}
	// A stream that moves only for the sake of a new watch borrows no token, because that could not create the watch.
	standing := reopen.Allowed
	if of == resume.New || a.isForNewWatch && a != s.Current {
		standing = reopen.Answered
	}
	step, plan := a.after(reopen.Rejection(r.GetCancelReason()), standing)
	if step == reopen.GiveUp {
		return a.state.OnResponse(r)
	}
	if a != s.newest() {
		return a.holdRejection(r, func() {}) // A replacement is under way, and its answer decides.
	}
	switch {
	case step == reopen.RetryNow:
		return a.holdRejection(r, func() {
			s.openReplacement(forToken, plan)
			s.newest().isForNewWatch = standing != reopen.Allowed
		})
	case step == reopen.LogIn:
		a.logIn(plan)
	case of == resume.Recreated: // Only the gateway's client can get another token, so the watch stays where it is for a while.
		a.ejectedStayLimit = s.planner.StayForToken()
		if step == reopen.AwaitLogin {
			a.awaitLogin(plan)
		}
	}
	return a.state.OnResponse(r)
}

// holdRejection passes a rejection to the session and then calls meanwhile, which may open a replacement. Only a rejection by
// the replacement is final.
func (a *attempt) holdRejection(r *pb.WatchResponse, meanwhile func()) (sameCluster bool) {
	a.state.HoldRejections(true)
	if sameCluster = a.state.OnResponse(r); sameCluster {
		meanwhile()
	}
	if a.isInUse() {
		a.state.HoldRejections(false)
	}
	return sameCluster
}

// logIn has clientv3 log in, in the background, and then opens a replacement with the new token. The member's rejections are
// held back meanwhile. If the login fails, the client gets them.
func (a *attempt) logIn(next reopen.Plan) {
	s := a.owner
	a.loggingIn = true
	a.state.HoldRejections(true)
	s.running.Go(func() {
		err := s.planner.LogIn(a.ctx)
		a.update(func() {
			a.loggingIn = false
			a.plan.NoteLogin(time.Now())
			if next.NoteLogin(time.Now()); err == nil && a == s.newest() {
				s.openReplacement(forToken, next)
			}
			if a.isInUse() {
				a.state.HoldRejections(false)
			}
		})
	})
}

// awaitLogin opens another replacement when the gateway's client logs in, if this attempt is still the replacement then.
func (a *attempt) awaitLogin(next reopen.Plan) {
	if a.awaitsLogin {
		return
	}
	s := a.owner
	a.awaitsLogin = true
	s.running.Go(func() {
		next := s.planner.AwaitLogin(a.ctx, next)
		a.update(func() {
			if a == s.Replacement {
				s.openReplacement(forToken, next)
			}
		})
	})
}
