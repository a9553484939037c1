// Package reopen is for the picker's streams, and decides how a stream continues after a broken connection or a
// refusal. Watches, lease renewals, Observe streams and waiting locks all ask [Planner.After], and carry out its
// answer. Package handover explains attempts.
//
//	reopen.go  the decision
//	plan.go    what one attempt is opened with
//	client.go  whose stream it is: where a new token comes from, and how long to wait for one
//	move.go    how long a moving stream waits for a leader
package reopen

import (
	"cmp"
	"errors"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// Step is what a stream does after one of its attempts has failed.
type Step int

const (
	// GiveUp means that no further attempt would help now. The caller gets the error, unless another attempt is still open.
	GiveUp Step = iota
	// RetryLater means that the same request may succeed after a pause.
	RetryLater
	// RetryNow means that another member or another token is left to try. There are only a few of each.
	RetryNow
	// LogIn means that the next attempt needs [Client.LogIn] first.
	LogIn
	// TellClient is like GiveUp, for a token that is not worth another attempt. The client has to log in and ask again.
	TellClient
	// AwaitLogin is like TellClient, but the login alone would be enough. While another attempt is still open, the
	// stream waits for that with [Client.AwaitLogin], for at most [Client.StayForToken] on an ejected member.
	AwaitLogin
)

// String describes the step for the debug log.
func (s Step) String() string {
	return [...]string{
		GiveUp: "no further attempt", RetryLater: "retry after a pause", RetryNow: "retry at another member or with a newer token",
		LogIn: "log in and retry", TellClient: "the client has to log in", AwaitLogin: "wait for the client to log in",
	}[s]
}

// Retries reports whether the next attempt needs no login.
func (s Step) Retries() bool { return s == RetryLater || s == RetryNow }

// These errors stand for the refusals that are no errors of gRPC.
var (
	// ErrUnexplained is a refusal without a reason, which may be the token. etcd simply ends an Observe stream.
	ErrUnexplained = errors.New("the member has refused the stream")
	// ErrOldTerm is a first response for which [send.Stream.IsFromOldTerm].
	ErrOldTerm = errors.New("the member reports an old raft term")
	// ErrDeposed is a response that calls a lease gone, and for which [send.Stream.MayBeDeposed].
	ErrDeposed = errors.New("the member does not know the lease, but may have missed its grant")
)

// Rejection is the reason with which a member has refused to create a watch.
type Rejection string

func (r Rejection) Error() string { return string(r) }

// Standing is how far the caller's request had got before a failure.
type Standing int

const (
	// Unanswered means that the stream has had no response.
	Unanswered Standing = iota
	// Answered means that the stream has had a response, but the request still needs etcd's consent. That holds for each
	// new watch and each renewal.
	Answered
	// Allowed means that etcd has accepted the request with the caller's own token, and would not check that again.
	Allowed
)

// Failure is how an attempt has failed.
type Failure struct {
	Err      error
	Standing Standing
	Member   Member
}

// Member is where an attempt has failed. A *send.Stream implements it, even a nil one.
type Member interface {
	// Refused adds the member to the refusers, and reports whether another one is left.
	Refused(earlier inflight.Refusers) (all inflight.Refusers, tryAnother bool)
	// SeesOutage reports whether no member passes its checks.
	SeesOutage() bool
	// SeesQuorumAtInterval reports whether the application has set a check interval, and the checks show a quorum.
	SeesQuorumAtInterval() bool
	// SpansElection reports whether a leader has been lost and replaced since the attempt began.
	SpansElection() bool
}

// Planner makes the plans of one stream. Its own methods do no I/O, while those of its [Client] can log in. It is not safe for
// concurrent use.
type Planner struct {
	Client
	latestMove move // That of the newest attempt.
}

// Begin completes the plan of a replacement that is opened now.
func (p *Planner) Begin(now time.Time, plan Plan) Plan {
	if !plan.isOpening {
		p.latestMove = p.latestMove.next(now)
		plan.move = p.latestMove
	}
	return plan
}

// After returns what follows the failure of an attempt, and the plan for the next one. We reopen streams ourselves because
// many clients reopen none, and clientv3 would resume a watch from an older revision.
func (p *Planner) After(now time.Time, failed Plan, f Failure) (Step, Plan) {
	failed.isOpening = failed.isOpening && f.Standing == Unanswered
	switch {
	case rpc.IsNoLeader(f.Err):
		return p.afterNoLeader(now, failed, f)
	case f.Err == ErrDeposed:
		return afterDeposed(failed, f)
	case f.Err == ErrOldTerm, rpc.IsNotPrimary(f.Err):
		return tryOtherMember(failed, f)
	case failed.isOpening && rpc.IsFromLearner(f.Err) && !send.CanReopen(f.Err):
		return afterLearner(now, failed, f)
	case p.isLeftToClientv3() && failed.isOpening && faultOf(f.Err) == token.Unknown:
		// This member may lag behind the login that clientv3 has just made. KeepAliveOnce would return the error.
		return tryOtherMember(failed, f)
	case p.renewalsNeedLogin(failed, f):
		_, elsewhere := tryOtherMember(failed, f) // If only a hedge was rejected, the next one avoids its member.
		return TellClient, elsewhere
	case p.isLeftToClientv3() && !failed.isOpening && send.CanReopen(f.Err):
		// All clients renew at the leader. After its crash, their logins for new streams could outlast their leases.
		return tryOtherMember(failed, f)
	case p.isLeftToClientv3():
		return GiveUp, Plan{}
	case f.Err == ErrUnexplained && (f.Member.SeesOutage() || f.Member.SpansElection()):
		return afterOutage(failed)
	case send.CanReopen(f.Err):
		return RetryLater, Plan{}
	}
	return p.afterRefusal(now, failed, f)
}

// renewalsNeedLogin reports whether a keepalive stream has to end at once, so that its client logs in. etcd checks the token
// of each renewal, so every such stream is rejected when its JWT expires. Each further member would cost a round trip to
// reject it too, and a short lease needs that time for the login.
func (p *Planner) renewalsNeedLogin(failed Plan, f Failure) bool {
	if p.kind != Renewals || faultOf(f.Err) == token.NotAtFault {
		return false
	}
	if p.isLeftToClientv3() {
		return true
	}
	if !failed.accepted {
		return false // This member may have restarted, while the others still know the token.
	}
	// The token has expired or was revoked. A simple one expires at each member separately, so another member may still serve
	// a client that never logs in again.
	_, isSimple := token.ParseSimple(token.Of(p.ctx))
	return !isSimple || p.WillLogIn()
}

// afterDeposed never gives up, because the caller must not get that error. The keepalive stream limits how long it recurs.
func afterDeposed(failed Plan, f Failure) (Step, Plan) {
	if step, next := tryOtherMember(failed, f); step == RetryNow {
		return step, next
	}
	return RetryLater, Plan{}
}

// learnerGrace is how long a new stream is retried while only learners are connected.
const learnerGrace = time.Second

// afterLearner is for a new stream that a learner has refused. A new client does not know the learners yet, and may still be
// connecting to the voters.
//
// A learner of etcd 3.5 refuses with Unavailable instead. Streams retry that code without a limit, as they must while the only
// voter restarts.
func afterLearner(now time.Time, failed Plan, f Failure) (Step, Plan) {
	failed.metLearner = cmp.Or(failed.metLearner, now)
	step, next := tryOtherMember(failed, f)
	if step == GiveUp && now.Sub(failed.metLearner) < learnerGrace {
		return RetryLater, next
	}
	return step, next
}

// afterNoLeader lets a moving stream wait for an election. A new stream does not wait, but tries the other members, because
// this refusal can be an idle client's first sign of a partition.
//
// So does an established stream if the application has set a check interval. The stream's member may then not be ejected
// within the 3 s after which it gives this error.
func (p *Planner) afterNoLeader(now time.Time, failed Plan, f Failure) (Step, Plan) {
	switch {
	case failed.move.awaitsLeader(now):
		p.latestMove = failed.move.continued(now)
		return RetryLater, Plan{}
	case failed.isOpening && !f.Member.SeesOutage():
		return tryOtherMember(failed, f)
	case f.Member.SeesQuorumAtInterval():
		p.latestMove = failed.move.continued(now) // The stream has had its wait for a leader.
		return tryOtherMember(failed, f)
	}
	return GiveUp, Plan{}
}

// afterOutage is for a stream that needs a quorum to begin, and has probably lacked one. A new stream fails as it would at
// a member. An established one would have waited there.
func afterOutage(failed Plan) (Step, Plan) {
	if failed.isOpening {
		return GiveUp, Plan{}
	}
	return RetryLater, Plan{}
}

// afterRefusal looks for a token and a member that go together. The library logs in, after which all members know its
// token. The gateway cannot, so it first tries each other member: one that has restarted has forgotten the simple tokens.
func (p *Planner) afterRefusal(now time.Time, failed Plan, f Failure) (Step, Plan) {
	if !p.Options.ForGateway() && failed.loginMayHelp(now, f) {
		return LogIn, failed.forLogin()
	}
	fault := faultOf(f.Err)
	switch step, elsewhere := tryOtherMember(failed, f); {
	case fault == token.Unknown && step == RetryNow:
		return RetryNow, elsewhere
	case fault == token.NotAtFault, !p.Options.ForGateway():
		return GiveUp, Plan{}
	case f.Standing != Allowed:
		return TellClient, elsewhere
	}
	next := Plan{borrowed: failed.borrowed, ownRejection: f.Err.Error()}
	if newer, exists := p.withNewerToken(next); exists {
		return RetryNow, newer
	}
	return AwaitLogin, next
}

func faultOf(err error) token.Fault {
	if err == ErrUnexplained {
		return token.Unknown
	}
	return token.FaultOf(err.Error())
}

// tryOtherMember gives each member one attempt with the same token.
func tryOtherMember(failed Plan, f Failure) (Step, Plan) {
	refusers, tryAnother := f.Member.Refused(failed.Refusers)
	failed.Refusers, failed.accepted = refusers, false
	if !tryAnother {
		return GiveUp, failed
	}
	return RetryNow, failed
}
