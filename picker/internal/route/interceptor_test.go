package route

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ended is what the caller hears of a call that the policy ended for a reason, if there is one.
func ended(t *testing.T, k kind, err, why error) error {
	c := newCall(t.Context(), request{kind: k})
	if why != nil {
		c.end(why)
	}
	return c.outcome(t.Context(), err)
}

// clientv3 sends a call again, writes included, if it ends with the end of a context that is not the
// caller's.
func TestWritesNeverEndLikeAContext(t *testing.T) {
	broken := status.Error(codes.Unavailable, "error reading from server: EOF")
	canceled := status.Error(codes.Canceled, "context canceled")
	late := status.Error(codes.DeadlineExceeded, "context deadline exceeded") // etcd's own text
	for _, tt := range []struct {
		name     string
		kind     kind
		err, why error
		want     error
	}{
		{"a write whose member was lost", write, broken, nil, broken},
		{"a write that etcd gave up", write, late, nil, rpctypes.ErrTimeout},
		{"a write that something on the way cancelled", write, canceled, nil, rpctypes.ErrTimeout},
		{"a write for a leader that is lost", write, canceled, errLeaderLost, rpctypes.ErrTimeout},
		{"a write of a client that is closed", write, errClientClosed, nil, errClientClosed},
		{"a Lock that etcd gave up", lock, late, nil, rpctypes.ErrTimeout},
		{"a read that etcd gave up", read, late, nil, late},
	} {
		got := ended(t, tt.kind, tt.err, tt.why)
		if code := status.Code(got); tt.want == rpctypes.ErrTimeout && code != codes.Unavailable {
			t.Errorf("%s ends with code %v: clientv3 may send it again", tt.name, code)
		}
		if !errors.Is(got, tt.want) {
			t.Errorf("%s ends with %v, want %v", tt.name, got, tt.want)
		}
	}
	if err := ended(t, keepalive, canceled, errLeaderLost); status.Code(err) != codes.Unavailable {
		t.Errorf("a keepalive stream ends with %v, want Unavailable: clientv3 opens it again", err)
	}
}

// clientv3 gives a watch up that ends with Canceled.
func TestStreamIsEndedWhileItOpens(t *testing.T) {
	_, err := OpenStream(t.Context(), StreamConfig{Method: pb.Watch_Watch_FullMethodName, Open: func(ctx context.Context) (grpc.ClientStream, error) {
		ctx.(*call).end(errLeaderLost)
		return nil, status.FromContextError(ctx.Err()).Err()
	}})
	if status.Code(err) != codes.Unavailable {
		t.Errorf("ends with %v, want Unavailable: clientv3 opens it again", err)
	}
}

func TestWhatIsRetried(t *testing.T) {
	dropped := status.Error(codes.Unknown, proposalDropped)
	for _, tt := range []struct {
		method  string
		message any
		err     error
		retried bool
	}{
		{"KV/Put", nil, dropped, true},
		{"KV/Put", nil, rpctypes.ErrGRPCLeaderChanged, false},
		{"KV/Compact", &pb.CompactionRequest{Physical: true}, dropped, true},
		{"KV/Txn", txnOf(getOp(false, "")), rpctypes.ErrGRPCLeaderChanged, true},
		{"KV/Txn", txnOf(getOp(false, "")), rpctypes.ErrGRPCNoLeader, false},
		{"KV/Txn", txnOf(getOp(false, ""), putOp("v")), rpctypes.ErrGRPCLeaderChanged, false},
		{"KV/Range", nil, rpctypes.ErrGRPCLeaderChanged, false}, // clientv3 does it.
		{"Auth/Authenticate", nil, dropped, true},
		{"Auth/Authenticate", nil, rpctypes.ErrGRPCLeaderChanged, true},
		{"Auth/Authenticate", nil, rpctypes.ErrGRPCTimeout, true},
		{"Auth/Authenticate", nil, rpctypes.ErrGRPCAuthFailed, false},
		{"Unknown/Call", nil, dropped, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, sent, began := pickerOf("*H H H"), 0, time.Now()
			err := Unary(t.Context(), etcdPrefix+tt.method, tt.message, nil, nil, func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
				sent++
				_ = pick(ctx, p)
				return tt.err
			})
			if (sent > 1) != tt.retried || !errors.Is(err, tt.err) || time.Since(began) > retryLimit {
				t.Errorf("%s, failing with %v, was sent %d times in %v: %v", tt.method, tt.err, sent, time.Since(began), err)
			}
		})
	}
}

func TestWriteWaitsForABarrier(t *testing.T) {
	for _, tt := range []struct {
		name    string
		answers map[string]error // to the barrier read, by member
		sentTo  string
		want    error
	}{
		{"the leader is slow", nil, "0", nil},
		{"the user may not read", map[string]error{"0": rpctypes.ErrGRPCPermissionDenied}, "0", nil},
		{"the leader is lost", map[string]error{"0": rpctypes.ErrGRPCTimeout}, "1", nil},
		{"the caller requires a leader", map[string]error{"0": rpctypes.ErrGRPCNoLeader}, "", rpctypes.ErrGRPCNoLeader},
		{"there is no quorum", map[string]error{"0": rpctypes.ErrGRPCTimeout, "1": rpctypes.ErrGRPCTimeout}, "", rpctypes.ErrGRPCTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, sentTo := pickerOf("*H H"), ""
			p.writes, p.needsBarrier = p.calls, true
			p.calls[0].conn.barrierPassed.Store(new(time.Now().Add(-barrierLifetime)))
			err := Unary(t.Context(), pb.KV_Put_FullMethodName, nil, nil, nil, func(ctx context.Context, method string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
				if err := pick(ctx, p); err != nil {
					return err
				}
				to := ctx.(*call).conn.Address
				if method == pb.KV_Range_FullMethodName {
					return tt.answers[to]
				}
				sentTo += to
				return nil
			})
			if sentTo != tt.sentTo || !errors.Is(err, tt.want) {
				t.Errorf("%s: sent to %q (%v), want %q (%v)", tt.name, sentTo, err, tt.sentTo, tt.want)
			}
		})
	}
}
