package send

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// proposalDropped is etcd's error for a request that raft refused, as it does during a leader
// transfer. Such a request is in no log.
const proposalDropped = "raft proposal dropped"

// failure is what is known about an attempt of a unary call that has failed.
type failure struct {
	rpc.Request
	method string
	err    error // As the caller would see it.

	sent         bool // A member got it.
	ended        bool // The policy has ended it.
	callerGaveUp bool
	timedOut     bool // It has no deadline, and has had all of etcd's request timeout at its member.
	refused      bool // Its member has not known the token or a leader, and the caller is not to hear that yet.
}

// nextStep is what follows a failure.
type nextStep int

const (
	returnError nextStep = iota
	repeatAtOnce
	repeatAfterPause
	repeatAtNewestMember
	repeatAtOtherMember
)

// decide says what follows a failed attempt. It repeats reads and logins, and writes only if they are certainly in no raft
// log. [Pauses] has the backoff, and the limit for a call without a deadline.
func decide(f failure, o Options) nextStep {
	switch {
	case f.callerGaveUp:
		return returnError
	case f.ended && f.Repeatable():
		return repeatAtOnce
	case f.mayBeAheadOfMember():
		return repeatAtNewestMember
	case f.refused:
		return repeatAtOtherMember
	case f.isLeftOutByClientv3(), o.RetryUnavailable && f.isRetriedByClientv3():
		return repeatAfterPause
	}
	return returnError
}

// mayBeAheadOfMember reports whether a serializable read was refused for a future revision. Its caller may have that
// revision from the leader, as in an STM, while this member lags. The read is then repeated once, at the member that has
// shown the newest revision.
func (f failure) mayBeAheadOfMember() bool {
	return f.sent && f.Serializable && !f.AtNewest && errors.Is(f.err, rpctypes.ErrGRPCFutureRev)
}

// isLeftOutByClientv3 reports whether it is safe to resend a request that clientv3 would not resend. There are three cases:
//
//   - Its connection has not let it out, see [inflight.ErrUnverified].
//   - Raft has dropped the proposal of a write, a login or a compaction, which is then in no log.
//   - A login or a read-only Txn has failed as unavailable ([rpc.IsTransient]). clientv3 treats both as writes.
func (f failure) isLeftOutByClientv3() bool {
	switch {
	case !f.sent:
		return false
	case errors.Is(f.err, inflight.ErrUnverified):
		return true
	case rpctypes.ErrorDesc(f.err) == proposalDropped:
		return f.Kind == rpc.Write || f.Kind == rpc.Login || f.method == pb.KV_Compact_FullMethodName
	}
	readOnlyTxn := f.Kind == rpc.Read && f.method == pb.KV_Txn_FullMethodName
	return (readOnlyTxn || f.Kind == rpc.Login) && rpc.IsTransient(f.err)
}

func (f failure) isRetriedByClientv3() bool {
	if !f.sent {
		return rpc.IsTransient(f.err) && !errors.Is(f.err, rpctypes.ErrGRPCTimeout) // The gate's answers stand for etcd's.
	}
	return f.Kind == rpc.Read && rpc.IsTransient(f.err) && !f.timedOut
}
