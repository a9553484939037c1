// Package lock is for the picker, and answers etcd's Lock, Unlock, Campaign and Resign RPCs in place of a member.
//
// A member only runs a recipe of transactions, reads and watches for these. A call that waits there cannot fail over,
// because the member deletes the key of a cancelled call without a comparison, and possibly minutes later. So we run the
// recipe ourselves, with calls that fail over like any other. Package recipe has its rules, and this one its I/O:
//
//	lock.go       the four RPCs; messages.go has their requests and responses
//	acquire.go    runs a Lock or Campaign, and deletes its key if it is abandoned
//	call.go       sends the requests of a recipe, and repeats them; errors.go says when, and what the caller is told
//	wait.go       waits for the deletion of the key ahead
//	namespace.go  leaves the RPCs to a grpc-proxy that adds a namespace
//	takeover.go   keeps Go's Mutex and Election from taking a key that is about to be withdrawn
//	channel.go    what the calls of one channel remember
package lock

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/recipe"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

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

// Answer serves one call of Lock, Unlock, Campaign or Resign in place of a member, by running its recipe. Behind a
// grpc-proxy with a namespace, it passes the call on instead, see [call.hasNamespace]. Its requests carry only the metadata
// and the credentials of that call.
func Answer(ctx context.Context, outer chain.Call) error {
	return outer.Answer(ctx, func(ctx context.Context, request []byte) (_ chain.Response, err error) {
		c, began := newCall(ctx, outer, request), time.Now()
		defer func() { c.noteResult(ctx, time.Since(began), err) }()
		hasNamespace, err := c.hasNamespace(ctx)
		if err != nil {
			return chain.Response{}, errorForCaller(ctx, err)
		}
		serve := serviceOf(outer.Method)
		if hasNamespace {
			serve = (*call).passOn
		}
		response, err := serve(c, ctx)
		if err != nil {
			return chain.Response{}, err
		}
		return chain.Response{Message: response, Peer: c.peer}, nil
	})
}

func (c *call) lock(ctx context.Context) (proto.Message, error) {
	var request lockRequest
	if err := decode(c.request, asMessage(&request)); err != nil {
		return nil, err
	}
	lease, err := c.leaseOrNew(ctx, request.Lease)
	if err != nil {
		return nil, errorForCaller(ctx, err)
	}
	machine := recipe.Lock(string(request.Name), lease)
	switch err := c.acquire(ctx, machine); {
	case err == errPlaceLost:
		return nil, errSessionExpired
	case err != nil:
		return nil, errorForCaller(ctx, err)
	}
	return asMessage(&lockResponse{Header: c.latestHeader, Key: machine.Key()}), nil
}

func (c *call) campaign(ctx context.Context) (proto.Message, error) {
	var request campaignRequest
	if err := decode(c.request, asMessage(&request)); err != nil {
		return nil, err
	}
	lease, err := c.leaseOrNew(ctx, request.Lease)
	if err != nil {
		return nil, errorForCaller(ctx, err)
	}
	machine := recipe.Campaign(string(request.Name), lease, string(request.Value))
	switch err := c.acquire(ctx, machine); {
	case err == errPlaceLost:
		return nil, errNotLeader
	case err != nil:
		return nil, errorForCaller(ctx, err)
	}
	leader := &leaderKey{Name: request.Name, Key: machine.Key(), Rev: machine.Revisions().Create, Lease: lease}
	return asMessage(&campaignResponse{Header: c.queuedHeader, Leader: leader}), nil
}

func (c *call) unlock(ctx context.Context) (proto.Message, error) {
	var request unlockRequest
	if err := decode(c.request, asMessage(&request)); err != nil {
		return nil, err
	}
	key := string(request.Key)
	return c.release(ctx, recipe.Unlock(key, c.state.beginRelease(key)))
}

func (c *call) resign(ctx context.Context) (proto.Message, error) {
	var request resignRequest
	if err := decode(c.request, asMessage(&request)); err != nil {
		return nil, err
	}
	if request.Leader == nil {
		return c.passOn(ctx) // The member has the error for that.
	}
	key := string(request.Leader.Key)
	return c.release(ctx, recipe.Resign(key, request.Leader.Rev, c.state.beginRelease(key)))
}

// release leaves the call to a member if our requests cannot succeed, because the member's own Unlock needs less. That
// works for a user who may only write, and on etcd 3.4 with a full database, which rejects every transaction. It is a last
// resort: a member deletes the key without a comparison, so a late Unlock can delete the key of the lease's next turn.
func (c *call) release(ctx context.Context, machine *recipe.Release) (proto.Message, error) {
	for machine.Next() != recipe.Done {
		switch err := c.step(ctx, machine); {
		case err == nil:
		case isLastingRejection(err):
			return c.passOn(ctx)
		default:
			return nil, errorForCaller(ctx, err)
		}
	}
	return &headerResponse{Header: c.latestHeader}, nil
}
