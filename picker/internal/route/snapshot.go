package route

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quorumwise/quorumwise/prober"
)

const snapshotMethod = "/quorumwise/Snapshot"

// Snapshot returns what the policy of conn knows about the members, or nil if conn has another policy.
func Snapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	c := newCall(ctx, request{kind: query})
	defer c.end(nil)
	_ = conn.Invoke(c, snapshotMethod, &emptypb.Empty{}, &emptypb.Empty{})
	return c.snapshot.Load()
}

// AnswerSnapshot reports whether ctx belongs to a call of [Snapshot], and then makes s its result.
func AnswerSnapshot(ctx context.Context, s *prober.Snapshot) bool {
	c, tracked := ctx.Value(callKey{}).(*call)
	if !tracked || c.kind != query {
		return false
	}
	c.snapshot.Store(s)
	return true
}
