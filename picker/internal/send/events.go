package send

import (
	"context"
	"slices"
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
	}
	u.noteForLeases(c, r.err)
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
	_, isGrant := u.reply.(*pb.LeaseGrantResponse)
	addsData := isGrant || firstPut(u.req) != nil
	isSmallWrite := addsData && c.Size <= maxSmallWrite
	placed.Policy.Incidents().NoteSuccess(incident.Success{
		Kind: events.KindOf(c.Request), Took: time.Since(placed.Started),
		NeededQuorum: !c.NeedsNoQuorum(), AddedData: addsData, ShowsLatency: isSmallWrite || c.ShowsQuorum() && placed.AtLeader,
	})
}

// noteForLeases tells the monitor of leases what the result of a call means for them.
func (u *unaryCall) noteForLeases(c *inflight.Call, err error) {
	grant, isGrant := u.reply.(*pb.LeaseGrantResponse)
	switch {
	case err == nil && isGrant:
		c.Leases().OnGrant(leaselog.ID(grant.GetID()), grant.GetTTL())
	case err == nil && c.Revokes != 0:
		c.Leases().OnRevoked(leaselog.ID(c.Revokes))
	case err == nil && c.Kind == rpc.Login:
		c.Leases().OnUnblocked()
	case c.Kind == rpc.Login && (rpc.EndsLikeAContext(err) || status.Code(err) == codes.Unavailable):
		c.Leases().OnBlocked(u.began)
	case u.options.ForGateway() && rpctypes.Error(err) == rpctypes.ErrLeaseNotFound:
		// A revocation is left out. Programs also close a session whose lease they have let expire on purpose.
		c.Leases().OnNotFound(leaselog.ID(firstPut(u.req).GetLease()))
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
