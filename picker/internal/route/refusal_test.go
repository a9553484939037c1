package route

import (
	"cmp"
	"context"
	"errors"
	"path"
	"strings"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

func TestWhoIsTriedAfterARefusal(t *testing.T) {
	for _, tt := range []struct {
		name, members string // The first has refused.
		Kind          rpc.Kind
		want          string
	}{
		{"the best of the others", "H S H", rpc.Read, "2"},
		{"a member that drains", "H U D", rpc.Read, "2"},
		{"no member without a connection", "H s d", rpc.Read, ""},
		{"no member that a stream would leave", "H S D", rpc.Watch, ""},
	} {
		p, got := pickerOfAll(tt.members), ""
		if next := p.untried(rpc.Request{Kind: tt.Kind}, inflight.Refusers{p.all[0].conn}); next != nil {
			got = next.conn.Address
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

// putAgainst makes a Put to three members, of which the first leads, and returns what was sent to whom.
func putAgainst(ctx context.Context, answers map[string]error, opts func(*picker) []grpc.CallOption) (string, error) {
	p := pickerOfAll("*H H H")
	var sent []string
	invoke := func(ctx context.Context, method string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
		picked, err := p.Pick(balancer.PickInfo{Ctx: ctx})
		if err != nil {
			return err
		}
		picked.Done(balancer.DoneInfo{})
		member := connOf(ctx).Address
		sent = append(sent, path.Base(method)+member)
		return answers[member]
	}
	err := send.Unary(ctx, pb.KV_Put_FullMethodName, &pb.PutRequest{}, &pb.PutResponse{}, nil, invoke, opts(p)...)
	return strings.Join(sent, " "), err
}

func TestRefusedWriteGoesOnlyToAMemberThatHasAnsweredARead(t *testing.T) {
	refusal := rpctypes.ErrGRPCInvalidAuthToken
	ofGateway := func(*picker) []grpc.CallOption { return []grpc.CallOption{forwarding} }
	for _, tt := range []struct {
		name    string
		answers map[string]error // by member
		opts    func(*picker) []grpc.CallOption
		sent    string
		want    error
	}{
		{"one member knows the token", map[string]error{"0": refusal, "1": refusal}, ofGateway, "Put0 Range1 Range2 Put2", nil},
		{"one member fails", map[string]error{"0": refusal, "1": rpctypes.ErrGRPCTimeout, "2": refusal}, ofGateway, "Put0 Range1 Range2", refusal},
		{"clientv3 logs in by itself", map[string]error{"0": refusal}, func(*picker) []grpc.CallOption { return nil }, "Put0", refusal},
	} {
		synctest.Test(t, func(t *testing.T) {
			if sent, err := putAgainst(t.Context(), tt.answers, tt.opts); sent != tt.sent || !errors.Is(err, tt.want) {
				t.Errorf("%s: sent %q and got %v, want %q and %v", tt.name, sent, err, tt.sent, tt.want)
			}
		})
	}
}

func TestRefusedCallForOneMemberTriesNoOther(t *testing.T) {
	p, sent := pickerOfAll("*H H H"), 0
	sameMember := send.OnConn(p.all[1].conn)
	invoke := func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
		sent++
		return cmp.Or(pick(ctx, p), rpctypes.ErrGRPCInvalidAuthToken)
	}
	err := send.Unary(t.Context(), pb.KV_Range_FullMethodName, &pb.RangeRequest{}, &pb.RangeResponse{}, nil, invoke, forwarding, sameMember)
	if sent != 1 || !errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) {
		t.Errorf("got %v after %d attempts, want the refusal after one", err, sent)
	}
}

// Member 0 has refused the stream, which is now stuck on member 1.
func TestHedgeAfterARefusalReturnsToItsOwnMemberLast(t *testing.T) {
	for members, want := range map[string]string{"*H H H": "2", "*H H U": "1"} {
		p := pickerOf(members)
		hedge := &inflight.Call{
			Request:  rpc.Request{Kind: rpc.Keepalive},
			Refusers: inflight.Refusers{p.all[0].conn},
			Stream:   &inflight.StreamInfo{Replaces: p.all[1].conn, Elsewhere: true},
		}
		if got := p.avoidRefusers(hedge, &p.all[0]).conn.Address; got != want {
			t.Errorf("%s: it goes to member %s, want %s", members, got, want)
		}
	}
}
