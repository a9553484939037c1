package route

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/prober"
)

func answered(p *picker, member int, k rpc.Kind, revision int64) {
	c := inflight.NewCall(context.Background(), rpc.Request{Kind: k})
	c.Track(p.all[member].conn, inflight.Placement{Policy: p.shared})(balancer.DoneInfo{})
	c.Observe(&pb.ResponseHeader{MemberId: 1, Revision: revision})
}

// pickerOfAll knows no leader from its snapshot, so that no write waits for one.
func pickerOfAll(members string) *picker {
	_, all := clusterOf(members, time.Hour)
	return pickerFor(&prober.Snapshot{}, all)
}

// ahead returns the address of the member that is ahead, or "none".
func ahead(p *picker) string {
	if c := p.memberAhead(time.Now(), p.newest.Load()); c != nil {
		return c.conn.Address
	}
	return "none"
}

func TestReadFollowsTheNewestRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pickerOfAll("H *H H")
		expect := func(want, why string) {
			t.Helper()
			if got := ahead(p); got != want {
				t.Errorf("%s: %s is ahead, want %s", why, got, want)
			}
		}
		expect("none", "nothing was seen")
		answered(p, 2, rpc.Read, 10)
		answered(p, 0, rpc.Read, 10)
		answered(p, 1, rpc.Write, 9)
		expect("2", "a follower was the first to show it")
		answered(p, 1, rpc.Write, 10)
		p.newest.Observe(p.all[0].conn, &pb.ResponseHeader{Revision: 11}, false)
		expect("1", "a write did not raise it, and grpc-proxy has made up a header")
		time.Sleep(inflight.MaxLag)
		answered(p, 2, rpc.Read, 10)
		expect("none", "all have caught up")
		answered(p, 0, rpc.Read, 3)
		expect("0", "the cluster may have been restored")
	})
}

func TestReadFollowsALeaderInDoubtOnlyWhileItAnswers(t *testing.T) {
	for members, s := range map[string]*prober.Snapshot{"H *S H": {}, "H *H H": {Leader: prober.Leader{ID: 1}, Lost: stepTime}} {
		synctest.Test(t, func(t *testing.T) {
			p := pickerOfAll(members)
			p.snapshot = s
			answered(p, 1, rpc.Write, 10)
			first := ahead(p)
			if time.Sleep(firstSilence); first != "1" || ahead(p) != "none" {
				t.Errorf("%s: %s is ahead and then %s, want the leader and then none", members, first, ahead(p))
			}
		})
	}
}

// A member that has restarted knows no earlier token.
func TestCallWithAnUnknownTokenTriesTheOtherMembers(t *testing.T) {
	for method, tt := range map[string]struct {
		message proto.Message
		want    string
	}{
		pb.KV_Range_FullMethodName: {&pb.RangeRequest{Serializable: true}, "2013"},
		pb.KV_Put_FullMethodName:   {&pb.PutRequest{}, "0123"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := pickerOfAll("*H H H S U E h")
			answered(p, 2, rpc.Login, 10)
			tried := ""
			invoke := func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
				picked, _ := p.Pick(balancer.PickInfo{Ctx: ctx})
				picked.Done(balancer.DoneInfo{})
				tried += connOf(ctx).Address
				return rpctypes.ErrGRPCInvalidAuthToken
			}
			if _ = send.Unary(t.Context(), method, tt.message, nil, nil, invoke, forwarding); tried != tt.want {
				t.Errorf("%s has tried the members %s, want %s", method, tried, tt.want)
			}
		})
	}
}
