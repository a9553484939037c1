package route

import (
	"cmp"
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quorumwise/quorumwise/prober"
)

const snapshotMethod = "/quorumwise/Snapshot"

// Report returns the snapshot to show to the application. It may wait for a current one.
type Report func(context.Context) *prober.Snapshot

// Snapshot returns what the policy of conn knows about the members, or nil if conn has another policy.
func Snapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	p := ask(ctx, conn)
	if p.report == nil {
		return p.snapshot
	}
	return p.report(ctx)
}

// ask returns the current picker of conn, or an empty one.
func ask(ctx context.Context, conn grpc.ClientConnInterface) *picker {
	c := newCall(ctx, request{kind: query})
	defer c.end(nil)
	_ = conn.Invoke(c, snapshotMethod, &emptypb.Empty{}, &emptypb.Empty{})
	return cmp.Or(c.answer.Load(), &picker{})
}

// AnswerSnapshot reports whether ctx belongs to a call of [Snapshot], and then makes s its result.
func AnswerSnapshot(ctx context.Context, s *prober.Snapshot) bool {
	c, tracked := ctx.Value(callKey{}).(*call)
	if !tracked || c.kind != query {
		return false
	}
	c.answer.Store(&picker{snapshot: s})
	return true
}
