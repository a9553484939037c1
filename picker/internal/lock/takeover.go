package lock

// The Mutex and Election of Go's concurrency package use the same keys as the lock RPCs. If the key of their lease exists,
// they take it without a write, so nothing would stop an abandoned call from withdrawing the key of such a holder.

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// AwaitWithdrawals holds a transaction that may take over a key, until no abandoned call of the channel can withdraw that
// key after its release. It fails only if ctx ends first. Other transactions pass at once.
func AwaitWithdrawals(ctx context.Context, channel *grpc.ClientConn, txn *pb.TxnRequest) error {
	for _, comparison := range txn.GetCompare() {
		if !requiresAbsence(comparison) {
			continue
		}
		for _, c := range stateOf(channel).releasedCalls(comparison.GetKey()) {
			select {
			case <-c.ended:
			case <-ctx.Done():
				return status.FromContextError(ctx.Err()).Err()
			}
		}
	}
	return nil
}

// requiresAbsence reports whether a comparison is the one with which those recipes begin. A holder that guards its writes
// compares another revision, and must not wait.
func requiresAbsence(c *pb.Compare) bool {
	return c.GetTarget() == pb.Compare_CREATE && c.GetResult() == pb.Compare_EQUAL && c.GetCreateRevision() == 0
}

// releasedCalls returns the abandoned calls that have met a release of their key.
func (s *channelState) releasedCalls(key []byte) []*call {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.acquiring[string(key)]), func(c *call) bool {
		return !c.hasMetRelease.Load() || !c.isAbandoned.Load()
	})
}
