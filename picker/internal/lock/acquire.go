package lock

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/recipe"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stack"
)

// defaultLeaseTTL is in seconds. etcd grants such a lease for a call that has none, and nobody renews it.
const defaultLeaseTTL = 60

// errPlaceLost stands for [recipe.PlaceLost].
var errPlaceLost = errors.New("the key was deleted while the call waited")

func (c *call) leaseOrNew(ctx context.Context, lease int64) (int64, error) {
	if lease != 0 {
		return lease, nil
	}
	granted, err := request[pb.LeaseGrantResponse](ctx, c, pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{TTL: defaultLeaseTTL})
	return granted.GetID(), err
}

// acquire returns nil once the caller holds the lock. After an error, the call and the machine must not be used any
// more, because a goroutine still needs them to take the key out of the queue. That goroutine ends when etcd has
// answered it, or when the channel is closed.
func (c *call) acquire(ctx context.Context, machine *recipe.Acquisition) error {
	key, outcome := string(machine.Key()), make(chan error)
	c.ended = make(chan struct{})
	c.state.beginAcquiring(key, c)
	go func() {
		stack.Grow()
		defer close(c.ended)
		defer c.state.endAcquiring(key, c)
		var w withdrawal
		err := c.awaitTurn(ctx, machine, &w)
		select {
		case outcome <- err:
			if err == nil {
				return
			}
		case <-ctx.Done():
		}
		if c.hasMetRelease.Load() {
			w.prepare(ctx, c, machine.WithdrawalAfterRelease())
		}
		w.send(c, err)
	}()
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		c.isAbandoned.Store(true)
		return ctx.Err()
	}
}

// awaitTurn takes the machine to its result, and prepares the withdrawal as soon as the call has queued.
func (c *call) awaitTurn(ctx context.Context, machine *recipe.Acquisition, w *withdrawal) error {
	c.outlastsCaller = true
	for {
		switch machine.Next() {
		case recipe.PlaceLost:
			return errPlaceLost
		case recipe.Done:
			if !w.unregister() {
				return send.ErrClientClosed // The policy is deleting the key, so the caller must not rely on it.
			}
			c.state.noteHeld(string(machine.Key()), machine.Revisions())
			return nil
		}
		w.prepare(ctx, c, machine.Withdrawal())
		if err := c.step(ctx, machine); err != nil {
			return err
		}
	}
}

// withdrawal deletes the key of a call that has queued and then failed. The zero value has nothing to delete.
type withdrawal struct {
	write *inflight.ClosingWrite
	// registry is where the policy finds the write if the channel is closed first, after which that takes no further
	// call. It is nil if the channel has another policy than ours.
	registry *inflight.ClosingWrites
}

// prepare keeps the first deletion that is not nil. The call writes again only when its key is the oldest, and must not delete
// it after that. The first deletion then compares an outdated revision, and does nothing.
func (w *withdrawal) prepare(ctx context.Context, c *call, deletion *pb.TxnRequest) {
	if deletion == nil || w.write != nil {
		return
	}
	w.write = &inflight.ClosingWrite{Context: context.WithoutCancel(c.leaderMode.Replace(ctx)), Request: deletion, Options: c.options}
	if c.policy != nil {
		w.registry = c.policy.ClosingWrites()
		w.registry.Add(w.write)
	}
}

// unregister reports false if the policy has already taken the write.
func (w *withdrawal) unregister() bool { return w.registry == nil || w.registry.Remove(w.write) }

// send repeats the deletion for as long as it takes, because the key blocks the queue while its lease is renewed. It
// takes the error of the call, which is nil if that has succeeded too late for its caller.
//
// After an error about the token, the key stays. The caller logs in and calls again, and then has its old place.
func (w *withdrawal) send(c *call, cause error) {
	if w.write == nil {
		return
	}
	if cause == nil || !isAboutToken(cause) {
		_, err := request[pb.TxnResponse](w.write.Context, c, pb.KV_Txn_FullMethodName, w.write.Request)
		if errors.Is(err, send.ErrClientClosed) {
			return // The policy has to send it.
		}
	}
	w.unregister()
}
