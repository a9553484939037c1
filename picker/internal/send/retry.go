package send

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// proposalDropped is etcd's error for a request that raft refused, as it does during a leader
// transfer. Such a request is in no log.
const proposalDropped = "raft proposal dropped"

// result is what is known about an attempt of a unary call or a download that has ended. It has only facts, so that every
// rule about repetitions is in [decide].
type result struct {
	rpc.Request
	method string
	err    error // As the caller would see it. It is nil after a success.

	sent         bool // A member got it.
	ended        bool // The policy has ended it.
	callerGaveUp bool
	timedOut     bool // It counts only if the attempt was sent: it has no deadline, and has had all of etcd's request timeout at its member.
	needsItsConn bool // It was made with [OnConn].
	oldTerm      bool // Its response shows an older raft term than another member would.
	outage       bool // No member passes its checks.
	callerLogsIn bool // See [logsInByItself].
	generatedID  bool // It grants or revokes a lease whose ID etcd chooses, see [GeneratedLeases].
}

// nextStep is what follows an attempt.
type nextStep int

const (
	returnResult nextStep = iota
	repeatAtOnce
	repeatAfterPause
	repeatAtNewestMember
	repeatAtOtherMember
)

// decide says whether and how an attempt is repeated, after a success too. It repeats what has no effect, and writes only if
// they are certainly in no raft log or are lease calls that may be applied twice.
//
// A repetition can still be left out, because [Pauses] has reached its limit or no other member is left to try.
func decide(r result, o Options) nextStep {
	switch {
	case r.callerGaveUp:
		return returnResult
	case r.ended && r.hasNoEffect():
		return repeatAtOnce
	case r.needsOtherMember(o):
		return repeatAtOtherMember
	case r.mayBeAheadOfMember():
		return repeatAtNewestMember
	case r.isLeftOutByClientv3(), o.ForGateway() && r.isRetriedByClientv3():
		return repeatAfterPause
	}
	return returnResult
}

func (r result) hasNoEffect() bool { return r.Repeatable() || r.Kind == rpc.Download }

// needsOtherMember reports whether the member has given an answer that the caller is not to hear yet. There are three:
//
//   - A read of the gateway has succeeded, but shows an old raft term.
//   - The member has no leader, while the others may have one. An idle client checks them so rarely that this can be its
//     first sign of a partition. The gate in package route does the same for writes.
//   - The member does not know the token of the gateway's client. It checks that first, so even a write has had no effect.
//     The same holds for the library's reads with a fixed token, which can expire at the followers while only the leader
//     gets calls.
func (r result) needsOtherMember(o Options) bool {
	switch {
	case r.needsItsConn:
		return false
	case errors.Is(r.err, rpctypes.ErrTimeout):
		return false // The outcome of this write is unknown, whichever error of its member the text quotes.
	case r.err == nil:
		suitsAnyMember := r.Kind == rpc.Read && !r.OfMember
		return o.ForGateway() && suitsAnyMember && r.oldTerm
	case rpc.IsNoLeader(r.err):
		return r.hasNoEffect() && !r.outage
	}
	return r.keepsItsToken(o) && token.FaultOf(r.err.Error()) == token.Unknown
}

// keepsItsToken reports whether the caller would not log in after a refusal, so that only another member can help.
func (r result) keepsItsToken(o Options) bool {
	if o.ForGateway() {
		return !r.callerLogsIn
	}
	return o.HasFixedToken && r.Kind == rpc.Read
}

// mayBeAheadOfMember reports whether a serializable read was refused for a future revision. Its caller may have that
// revision from the leader, as in an STM, while this member lags. The read is then repeated once, at the member that has
// shown the newest revision.
func (r result) mayBeAheadOfMember() bool {
	return r.Serializable && !r.AtNewest && errors.Is(r.err, rpctypes.ErrGRPCFutureRev)
}

// isLeftOutByClientv3 reports whether it is safe to resend a request that clientv3 would not resend. There are three cases:
//
//   - Its connection has not let it out, see [inflight.ErrUnverified].
//   - Raft has dropped the proposal of a write, a login or a compaction, which is then in no log.
//   - A login, a read-only Txn or a streamed list has failed as unavailable ([rpc.IsTransient]), as etcd fails reads when
//     the leader changes. clientv3 treats the first two as writes, and retries no stream.
func (r result) isLeftOutByClientv3() bool {
	switch {
	case !r.sent:
		return false
	case errors.Is(r.err, inflight.ErrUnverified):
		return true
	case rpctypes.ErrorDesc(r.err) == proposalDropped:
		return r.Kind == rpc.Write || r.Kind == rpc.Login || r.method == pb.KV_Compact_FullMethodName
	}
	readOnlyTxn := r.Kind == rpc.Read && r.method == pb.KV_Txn_FullMethodName
	return (readOnlyTxn || r.Kind == rpc.Login || r.IsStreamedList()) && rpc.IsTransient(r.err)
}

// isRetriedByClientv3 reports whether clientv3 would resend the request, and that is safe.
func (r result) isRetriedByClientv3() bool {
	if !r.sent {
		return rpc.IsTransient(r.err) && !errors.Is(r.err, rpctypes.ErrGRPCTimeout) // The gate's answers stand for etcd's.
	}
	isLeaseCall := r.method == pb.Lease_LeaseGrant_FullMethodName || r.method == pb.Lease_LeaseRevoke_FullMethodName
	isSafe := r.Kind == rpc.Read || isLeaseCall && r.generatedID
	return isSafe && rpc.IsTransient(r.err) && !r.timedOut
}
