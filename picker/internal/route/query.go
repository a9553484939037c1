package route

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober"
)

// errAnswered ends a query in Pick, so that gRPC sends nothing.
var errAnswered = status.Error(codes.Unavailable, "quorumwise: answered by the policy")

// Report has the snapshot to show to the application.
type Report interface {
	// Current has the members checked if necessary, and waits for that.
	Current(context.Context) *prober.Snapshot
	// Last does neither.
	Last() *prober.Snapshot
}

// answer is what a policy tells a query.
type answer struct {
	routes *routes
	report Report // It may be nil.
}

// query is in the context of a call that asks the policy of its channel. gRPC offers no other way there.
type query struct {
	mu     sync.Mutex
	answer answer
}

type queryKey struct{}

// ask returns empty routes if conn has another policy.
func ask(ctx context.Context, conn grpc.ClientConnInterface) answer {
	q := &query{answer: answer{routes: &routes{}}}
	c := inflight.NewCall(context.WithValue(ctx, queryKey{}, q), rpc.Request{Kind: rpc.Query})
	defer c.End(nil)
	_ = conn.Invoke(c, rpc.QueryMethod, &emptypb.Empty{}, &emptypb.Empty{})
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.answer
}

// answerQuery reports false if ctx is not that of a query.
func answerQuery(ctx context.Context, a answer) bool {
	q, isQuery := ctx.Value(queryKey{}).(*query)
	if isQuery {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.answer = a
	}
	return isQuery
}

// Snapshot returns what read gets from the report of the policy of conn, or nil if conn has another policy.
func Snapshot(ctx context.Context, conn grpc.ClientConnInterface, read func(Report) *prober.Snapshot) *prober.Snapshot {
	a := ask(ctx, conn)
	if a.report == nil {
		return a.routes.snapshot
	}
	return read(a.report)
}

// AnswerSnapshot reports whether ctx belongs to a call of [Snapshot], and then makes s its result.
func AnswerSnapshot(ctx context.Context, s *prober.Snapshot) bool {
	c, tracked := inflight.CallOf(ctx)
	return tracked && c.Kind == rpc.Query && answerQuery(ctx, answer{routes: &routes{snapshot: s}})
}

// UsableConns returns the connections on which the policy of channel places new calls.
func UsableConns(ctx context.Context, channel grpc.ClientConnInterface) (conns []*inflight.Conn) {
	for _, member := range ask(ctx, channel).routes.calls {
		conns = append(conns, member.conn)
	}
	return conns
}
