package send

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

var errLeaderLost = errors.New("the leader is lost")

// ended is what the caller hears of a call that the policy ended for a reason, if there is one.
func ended(t *testing.T, k rpc.Kind, err, why error) error {
	c := inflight.NewCall(t.Context(), rpc.Request{Kind: k})
	if why != nil {
		c.End(why)
	}
	return outcome(t.Context(), c, err)
}

// clientv3 sends a call again, writes included, if it ends with the end of a context that is not the
// caller's.
func TestWritesNeverEndLikeAContext(t *testing.T) {
	broken := status.Error(codes.Unavailable, "error reading from server: EOF")
	canceled := status.Error(codes.Canceled, "context canceled")
	late := status.Error(codes.DeadlineExceeded, "context deadline exceeded") // etcd's own text
	for _, tt := range []struct {
		name     string
		Kind     rpc.Kind
		err, why error
		want     error
	}{
		{"a write whose member was lost", rpc.Write, broken, nil, broken},
		{"a write that etcd gave up", rpc.Write, late, nil, rpctypes.ErrTimeout},
		{"a write that something on the way cancelled", rpc.Write, canceled, nil, rpctypes.ErrTimeout},
		{"a write for a leader that is lost", rpc.Write, canceled, errLeaderLost, rpctypes.ErrTimeout},
		{"a write that we end as its connection breaks", rpc.Write, broken, errLeaderLost, rpctypes.ErrTimeout},
		{"a write whose token is held", rpc.Write, canceled, inflight.ErrTokenRejected, inflight.ErrTokenRejected},
		{"a write of a client that is closed", rpc.Write, ErrClientClosed, nil, ErrClientClosed},
		{"a read that etcd gave up", rpc.Read, late, nil, late},
	} {
		got := ended(t, tt.Kind, tt.err, tt.why)
		if code := status.Code(got); tt.want == rpctypes.ErrTimeout && code != codes.Unavailable {
			t.Errorf("%s ends with code %v: clientv3 may send it again", tt.name, code)
		}
		if !errors.Is(got, tt.want) {
			t.Errorf("%s ends with %v, want %v", tt.name, got, tt.want)
		}
	}
	if err := ended(t, rpc.Keepalive, canceled, errLeaderLost); status.Code(err) != codes.Unavailable {
		t.Errorf("a keepalive stream ends with %v, want Unavailable: clientv3 opens it again", err)
	}
}

// clientv3 gives a watch up that ends with Canceled.
func TestStreamIsEndedWhileItOpens(t *testing.T) {
	_, err := OpenStream(t.Context(), StreamConfig{Method: pb.Watch_Watch_FullMethodName, Open: func(ctx context.Context) (grpc.ClientStream, error) {
		ctx.(*inflight.Call).End(errLeaderLost)
		return nil, status.FromContextError(ctx.Err()).Err()
	}})
	if status.Code(err) != codes.Unavailable {
		t.Errorf("ends with %v, want Unavailable: clientv3 opens it again", err)
	}
}

func TestWhatIsRetried(t *testing.T) {
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{}}}
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{}}}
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
		{"KV/Txn", &pb.TxnRequest{Success: []*pb.RequestOp{get}}, rpctypes.ErrGRPCLeaderChanged, true},
		{"KV/Txn", &pb.TxnRequest{Success: []*pb.RequestOp{get}}, rpctypes.ErrGRPCNoLeader, false},
		{"KV/Txn", &pb.TxnRequest{Success: []*pb.RequestOp{get, put}}, rpctypes.ErrGRPCLeaderChanged, false},
		{"KV/Range", nil, rpctypes.ErrGRPCLeaderChanged, false}, // clientv3 does it.
		{"Auth/Authenticate", nil, dropped, true},
		{"Auth/Authenticate", nil, rpctypes.ErrGRPCLeaderChanged, true},
		{"Auth/Authenticate", nil, rpctypes.ErrGRPCTimeout, true},
		{"Auth/Authenticate", nil, rpctypes.ErrGRPCAuthFailed, false},
		{"Unknown/Call", nil, dropped, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			sent, began := 0, time.Now()
			err := Unary(t.Context(), "/etcdserverpb."+tt.method, tt.message, nil, nil, func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
				sent++
				ctx.(*inflight.Call).Track(&inflight.Conn{}, inflight.Placement{})(balancer.DoneInfo{})
				return tt.err
			})
			if (sent > 1) != tt.retried || !errors.Is(err, tt.err) || time.Since(began) > rpc.RequestTimeout {
				t.Errorf("%s, failing with %v, was sent %d times in %v: %v", tt.method, tt.err, sent, time.Since(began), err)
			}
		})
	}
}

func TestOnlyACallWithoutADeadlineTimesOutAtItsMember(t *testing.T) {
	limited, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	for _, tt := range []struct {
		name     string
		ctx      context.Context
		took     time.Duration
		timedOut bool
	}{
		{"an early failure", t.Context(), 0, false},
		{"all of etcd's timeout", t.Context(), rpc.RequestTimeout, true},
		{"the same with a deadline", limited, rpc.RequestTimeout, false},
	} {
		c := inflight.NewCall(tt.ctx, rpc.Request{Kind: rpc.Read})
		c.Track(&inflight.Conn{}, inflight.Placement{Started: time.Now().Add(-tt.took)})
		if got := new(unaryCall).release(tt.ctx, c, rpctypes.ErrGRPCTimeout).timedOut; got != tt.timedOut {
			t.Errorf("%s: it has timed out: %t, want %t", tt.name, got, tt.timedOut)
		}
	}
}

// laterTermPolicy has one more member, which is in a later term than any response.
type laterTermPolicy struct{ inflight.Policy }

func (laterTermPolicy) Newest() *inflight.Newest                       { return &inflight.Newest{} }
func (laterTermPolicy) Incidents() *incident.Log                       { return nil }
func (laterTermPolicy) ElectedSince(time.Time) bool                    { return false }
func (laterTermPolicy) HasUntried(rpc.Request, inflight.Refusers) bool { return true }

func (laterTermPolicy) HasLaterTerm(header *pb.ResponseHeader, _ *inflight.Conn, refusers inflight.Refusers) bool {
	return header != nil && len(refusers) == 0
}

func TestOnlyAReadIsRepeatedForAnOldTerm(t *testing.T) {
	for method, want := range map[string]int{pb.KV_Range_FullMethodName: 2, pb.KV_Put_FullMethodName: 1, pb.KV_DeleteRange_FullMethodName: 1} {
		sent, reply := 0, &pb.PutResponse{Header: &pb.ResponseHeader{RaftTerm: 1}}
		err := Unary(t.Context(), method, nil, reply, nil, func(ctx context.Context, _ string, _, _ message, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
			sent++
			ctx.(*inflight.Call).Track(&inflight.Conn{}, inflight.Placement{Policy: laterTermPolicy{}})(balancer.DoneInfo{})
			return nil
		}, ofGateway)
		if err != nil || sent != want {
			t.Errorf("%s was sent %d times, want %d: %v", method, sent, want, err)
		}
	}
}
