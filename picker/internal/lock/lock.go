// Package lock answers etcd's Lock, Unlock, Campaign and Resign RPCs in place of a member.
//
// A member only runs a recipe of transactions, reads and watches for these. A call that waits there cannot fail over,
// because the member deletes the key of a cancelled call without a comparison, and possibly minutes later. So we run the
// recipe ourselves, with calls that fail over like any other. Package recipe has its rules, and this one its I/O:
//
//	lock.go       the four RPCs; messages.go has their requests and responses
//	call.go       sends the requests of a recipe, and repeats them; errors.go says when, and what the caller is told
//	wait.go       waits for the deletion of the key ahead
//	withdraw.go   deletes the key of a call that is abandoned
//	namespace.go  leaves the RPCs to a grpc-proxy that adds a namespace
package lock

import (
	"cmp"
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/recipe"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// defaultLeaseTTL is in seconds. etcd grants such a lease for a call that has none, and nobody renews it.
const defaultLeaseTTL = 60

// service answers one call of an RPC.
type service func(*call, context.Context) (proto.Message, error)

func serviceOf(method string) service {
	switch method {
	case rpc.LockMethod:
		return (*call).lock
	case rpc.UnlockMethod:
		return (*call).unlock
	case rpc.CampaignMethod:
		return (*call).campaign
	case rpc.ResignMethod:
		return (*call).resign
	}
	return nil
}

// Answers reports whether the calls of a method are for [Answer].
func Answers(method string) bool { return serviceOf(method) != nil }

// Answer does the work of an interceptor for one call. It sends only the metadata and the credentials of that call.
func Answer(ctx context.Context, outer chain.Call) error {
	if outer.HasHandler() {
		return outer.Next(ctx, outer.Method, outer.Request, outer.Reply, outer.Channel, outer.Options...)
	}
	return send.Once(outer.Request, outer.Reply, func() error {
		return outer.Answer(ctx, func(ctx context.Context, request []byte) (proto.Message, error) {
			c := newCall(ctx, outer, request)
			switch hasNamespace, err := c.hasNamespace(ctx); {
			case err != nil:
				return nil, errorForCaller(ctx, err)
			case hasNamespace:
				return c.passOn(ctx)
			}
			return serviceOf(outer.Method)(c, ctx)
		})
	})
}

func (c *call) lock(ctx context.Context) (proto.Message, error) {
	var request lockRequest
	if err := decode(c.request, asMessage(&request)); err != nil {
		return nil, err
	}
	held, err := c.acquire(ctx, request.Name, request.Lease, nil, errSessionExpired)
	if err != nil {
		return nil, errorForCaller(ctx, err)
	}
	return asMessage(&lockResponse{Header: c.latestHeader, Key: held.Key}), nil
}

func (c *call) campaign(ctx context.Context) (proto.Message, error) {
	var request campaignRequest
	if err := decode(c.request, asMessage(&request)); err != nil {
		return nil, err
	}
	held, err := c.acquire(ctx, request.Name, request.Lease, request.Value, errNotLeader)
	if err != nil {
		return nil, errorForCaller(ctx, err)
	}
	return asMessage(&campaignResponse{Header: c.queuedHeader, Leader: held}), nil
}

// acquire returns the caller's key once that holds the lock, or placeLost if the key is deleted before.
func (c *call) acquire(ctx context.Context, name []byte, lease int64, value []byte, placeLost error) (*leaderKey, error) {
	if lease == 0 {
		granted, err := request[pb.LeaseGrantResponse](ctx, c, pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{TTL: defaultLeaseTTL})
		if err != nil {
			return nil, err
		}
		lease = granted.GetID()
	}
	machine := recipe.Acquire(string(name), lease, string(value))
	var pending withdrawal
	result, err := c.run(ctx, machine, func() { pending.prepare(ctx, c, machine.Withdrawal()) })
	if err != nil {
		pending.start(err)
		return nil, err
	}
	if err := pending.cancel(); err != nil || result == recipe.PlaceLost {
		return nil, cmp.Or(err, placeLost)
	}
	return &leaderKey{Name: name, Key: machine.Key(), Rev: machine.CreateRevision(), Lease: lease}, nil
}

func (c *call) unlock(ctx context.Context) (proto.Message, error) {
	var request unlockRequest
	if err := decode(c.request, asMessage(&request)); err != nil {
		return nil, err
	}
	return c.release(ctx, recipe.Unlock(string(request.Key)))
}

func (c *call) resign(ctx context.Context) (proto.Message, error) {
	var request resignRequest
	if err := decode(c.request, asMessage(&request)); err != nil {
		return nil, err
	}
	if request.Leader == nil {
		return c.passOn(ctx) // The member has the error for that.
	}
	return c.release(ctx, recipe.Resign(string(request.Leader.Key), request.Leader.Rev))
}

// release leaves the call to a member if etcd refuses our requests, because its own Unlock needs less. That works for a
// user who may only write, and on etcd 3.4 with a full database, which refuses every transaction.
func (c *call) release(ctx context.Context, machine *recipe.Release) (proto.Message, error) {
	switch _, err := c.run(ctx, machine, nil); {
	case err == nil:
		return &headerResponse{Header: c.latestHeader}, nil
	case isRefusal(err) && !isAboutToken(err):
		return c.passOn(ctx)
	default:
		return nil, errorForCaller(ctx, err)
	}
}
