package send

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/leaselog"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// retryWait is how long clientv3 gets to send a failed call again, before that counts as failed. It waits 25 ms by default.
const retryWait = 200 * time.Millisecond

// maxSmallWrite is the size in bytes up to which the latency of a write says more about the cluster than about the write.
const maxSmallWrite = 16 << 10

// PartOfCall is a call option for the requests that we make on behalf of another call. Only the result of that call is reported.
type PartOfCall struct{ grpc.EmptyCallOption }

// String says how an attempt is repeated, for the debug log.
func (s nextStep) String() string {
	return [...]string{
		returnResult: "by clientv3", repeatAtOnce: "at once", repeatAfterPause: "after a pause",
		repeatAtNewestMember: "at the member with the newest revision", repeatAtOtherMember: "at another member",
	}[s]
}

// noteResult reports the end of a call. c is its last attempt.
func (u *unaryCall) noteResult(ctx context.Context, c *inflight.Call, r result) {
	took := time.Since(u.began)
	if r.err == nil {
		u.noteSuccess(c)
	} else if u.options.ForGateway() && rpctypes.Error(r.err) == rpctypes.ErrLeaseNotFound {
		c.Leases().OnNotFound(leaseOf(u.req))
	}
	if r.err != nil || took >= events.MinWait {
		u.noteLossOrWait(ctx, c, r, took)
	}
}

// noteSuccess gives the time at the member that has answered. The wait for a failover says nothing about its speed.
func (u *unaryCall) noteSuccess(c *inflight.Call) {
	_, placed := c.LatestSend()
	if placed.Policy == nil || c.Kind != rpc.Read && c.Kind != rpc.Write {
		return
	}
	grant, isGrant := u.reply.(*pb.LeaseGrantResponse)
	addsData := isGrant || firstPut(u.req) != nil
	isSmallWrite := addsData && c.Size <= maxSmallWrite
	placed.Policy.Incidents().NoteSuccess(incident.Success{
		Kind: events.KindOf(c.Request), Took: time.Since(placed.Started),
		NeededQuorum: !c.NeedsNoQuorum(), AddedData: addsData, ShowsLatency: isSmallWrite || c.ShowsQuorum() && placed.AtLeader,
	})
	if isGrant {
		c.Leases().OnGrant(leaselog.ID(grant.GetID()), grant.GetTTL())
	} else if c.Revokes != 0 {
		c.Leases().OnRevoked(leaselog.ID(c.Revokes))
	}
}

// firstPut returns the request if it is a Put, or the first one in a Txn, or nil.
func firstPut(request message) *pb.PutRequest {
	txn, isTxn := request.(*pb.TxnRequest)
	if !isTxn {
		put, _ := request.(*pb.PutRequest)
		return put
	}
	for _, branch := range [][]*pb.RequestOp{txn.GetSuccess(), txn.GetFailure()} {
		if i := slices.IndexFunc(branch, func(op *pb.RequestOp) bool { return op.GetRequestPut() != nil }); i >= 0 {
			return branch[i].GetRequestPut()
		}
	}
	return nil
}

// leaseOf returns the lease that a request uses, or zero.
func leaseOf(request message) leaselog.ID {
	if revocation, isRevocation := request.(*pb.LeaseRevokeRequest); isRevocation {
		return leaselog.ID(revocation.GetID())
	}
	return leaselog.ID(firstPut(request).GetLease())
}

func (u *unaryCall) noteLossOrWait(ctx context.Context, c *inflight.Call, r result, took time.Duration) {
	if r.needsItsConn || lastOption[*PartOfCall](u.opts) != nil {
		return
	}
	call := events.Call{
		Context: ctx, Kind: events.KindOf(r.Request), Method: u.method, Latest: c, Took: max(took, time.Nanosecond), Err: r.err,
		ForGateway: u.options.ForGateway(),
	}
	id, identified := writeIDOf(u.req, u.reply)
	switch {
	case call.ForGateway || !identified:
	case r.err == inflight.ErrTokenRejected:
		call.IsRetriedByClientv3 = true // It logs in first, which can take any time.
	case r.mayBeRetriedByClientv3():
		retryable.await(id, call, !u.isRetry && c.Attempt == 0)
		return
	}
	call.Note()
}

func (r result) mayBeRetriedByClientv3() bool {
	isLeaseCall := r.method == pb.Lease_LeaseGrant_FullMethodName || r.method == pb.Lease_LeaseRevoke_FullMethodName
	return !r.callerGaveUp && status.Code(r.err) == codes.Unavailable && (r.Kind == rpc.Read || isLeaseCall)
}

// retryableCalls holds back the failures that clientv3 may hide from the application. Its retries look like new calls to us,
// up to a hundred for one Get. Whether it retries depends on options that we cannot see, so we wait and find out.
type retryableCalls struct {
	count   atomic.Int64 // It keeps the lock out of the path of a healthy client's calls.
	mu      sync.Mutex
	waiting map[writeID]retryableCall
}

type retryableCall struct {
	events.Call
	began        time.Time
	timer        *time.Timer
	isFirstRetry bool
}

var retryable = retryableCalls{waiting: make(map[writeID]retryableCall)}

// await reports the failure of a call after retryWait, unless the call is sent again before.
func (r *retryableCalls) await(id writeID, failed events.Call, isFirstRetry bool) {
	note := failed.Prepare()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count.Add(1)
	r.waiting[id] = retryableCall{Call: failed, began: time.Now().Add(-failed.Took), isFirstRetry: isFirstRetry, timer: time.AfterFunc(retryWait, func() {
		if _, isWaiting := r.take(id); isWaiting {
			note()
		}
	})}
}

// onCall sees each call before it is sent, and reports whether it is clientv3's retry of a failed one. It returns when the
// first of those began, or else now.
func (r *retryableCalls) onCall(id writeID, now time.Time) (began time.Time, isRetry bool) {
	if r.count.Load() == 0 {
		return now, false
	}
	failed, isRetry := r.take(id)
	if !isRetry {
		return now, false
	}
	failed.timer.Stop()
	events.Repetition(failed.Latest, failed.Method, failed.Err, returnResult.String(), failed.isFirstRetry)
	failed.IsRetriedByClientv3 = true
	failed.Note()
	return failed.began, true
}

func (r *retryableCalls) take(id writeID) (_ retryableCall, isWaiting bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	failed, isWaiting := r.waiting[id]
	if isWaiting {
		delete(r.waiting, id)
		r.count.Add(-1)
	}
	return failed, isWaiting
}
