package reopen

import (
	"context"
	"errors"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// TokenPropagationDelay is how long after a login a lagging member may still reject the new token. clientv3 logs in for each
// stream, and would abandon a watch that reaches such a member. So within this time a rejection is retried.
const TokenPropagationDelay = 2 * time.Second

// Plan is what one attempt is opened with. A gRPC stream keeps the token that it was opened with. The zero value is for a
// replacement that may go to any member, with the caller's own token. A failover needs no login while that is valid.
type Plan struct {
	// Refusers are the members that have refused the earlier attempts with this token.
	Refusers inflight.Refusers

	isOpening bool // The attempt opens the stream for its caller, and so belongs to no move.
	move      move
	// metLearner is when a learner first refused to open the stream, or zero.
	metLearner time.Time
	// loggedIn is when the library fetched the token for this attempt, or zero if it reuses an older one. After a series of
	// logins whose tokens were all rejected, it is the time of the first.
	loggedIn time.Time
	accepted bool // The member has accepted the token.

	borrowed     string // See [Plan.IsBorrowed]. It is empty if the attempt has the caller's own token.
	ownRejection string
}

// First returns the plan of the attempt that the caller opens now. clientv3 logs in before each stream.
func First(now time.Time) Plan { return Plan{isOpening: true, loggedIn: now} }

// Context gives ctx the token of the plan.
func (p Plan) Context(ctx context.Context) context.Context {
	if p.IsBorrowed() {
		return token.With(ctx, p.borrowed)
	}
	return ctx
}

// IsBorrowed reports whether the attempt has the token of a later login of the same user on the same connection. That login
// can be another caller's, so the attempt may only continue what is [Allowed].
func (p Plan) IsBorrowed() bool { return p.borrowed != "" }

// OwnRejection returns why the members have rejected the token that a borrowed one replaces.
func (p Plan) OwnRejection() string { return p.ownRejection }

// BeginsMove reports whether no other attempt has closely preceded this one. The retries after a learner's refusal belong to
// no move, but have to back off too.
func (p Plan) BeginsMove() bool { return p.metLearner.IsZero() && p.move.began.Equal(p.move.latest) }

// IsOpening reports whether the attempt was made to open the stream for its caller, as opposed to moving it.
func (p Plan) IsOpening() bool { return p.isOpening }

// IsAccepted reports whether [Plan.NoteAccepted] has been called.
func (p Plan) IsAccepted() bool { return p.accepted }

// NoteAccepted records that the member has accepted the token. A later refusal starts the search for a member anew.
func (p *Plan) NoteAccepted() { p.accepted, p.Refusers = true, nil }

// NoteLogin records that the library has tried to log in.
func (p *Plan) NoteLogin(now time.Time) {
	if p.loggedIn.IsZero() {
		p.loggedIn = now
	}
}

// Again returns the plan for offering the same token to all members once more.
func (p Plan) Again() Plan {
	p.Refusers, p.accepted, p.isOpening = nil, false, false
	return p
}

// loginMayHelp reports whether the member might accept what it has refused, if the library logged in again.
func (p Plan) loginMayHelp(now time.Time, f Failure) bool {
	mayHaveAged := p.loggedIn.IsZero() || p.accepted
	switch token.FaultOf(f.Err.Error()) {
	case token.Unknown:
		return mayHaveAged || now.Sub(p.loggedIn) < TokenPropagationDelay
	case token.Useless:
		return mayHaveAged
	}
	// Old releases of etcd do not name the token as the reason for a rejection. The official client would have logged in
	// before resuming the watch.
	_, isRejection := errors.AsType[Rejection](f.Err)
	mayBeTheToken := f.Err == ErrUnexplained || isRejection && f.Standing == Allowed
	return mayBeTheToken && p.loggedIn.IsZero()
}

// forLogin returns the plan for the token that replaces this one.
func (p Plan) forLogin() Plan {
	if p.accepted {
		return Plan{}
	}
	return Plan{loggedIn: p.loggedIn}
}
