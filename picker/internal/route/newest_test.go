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

	"github.com/quorumwise/quorumwise/prober"
)

func answered(p *picker, member int, k kind, revision int64) {
	c := &call{request: request{kind: k}, conn: p.all[member].conn, placed: placement{newest: p.newest}}
	c.observe(&pb.RangeResponse{Header: &pb.ResponseHeader{MemberId: 1, Revision: revision}})
}

func pickerOfAll(members string) *picker {
	p := pickerOf(members)
	_, p.all = clusterOf(members, time.Hour)
	p.routes, _ = planRoutes(stepTime, &prober.Snapshot{}, p.all, false)
	for _, c := range p.all {
		c.conn.picker.Store(p)
	}
	return p
}

// ahead returns the address of the member that is ahead, or "none".
func ahead(p *picker) string {
	if c := p.memberAhead(time.Now()); c != nil {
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
		answered(p, 2, read, 10)
		answered(p, 0, read, 10)
		answered(p, 1, write, 9)
		expect("2", "a follower was the first to show it")
		answered(p, 1, write, 10)
		p.newest.observe(p.all[0].conn, &pb.ResponseHeader{Revision: 11}, false)
		expect("1", "a write did not raise it, and a proxy has made up a header")
		time.Sleep(maxLag)
		answered(p, 2, read, 10)
		expect("none", "all have caught up")
		answered(p, 0, read, 3)
		expect("0", "the cluster may have been restored")
	})
}

func TestReadFollowsALeaderInDoubtOnlyWhileItAnswers(t *testing.T) {
	for members, s := range map[string]*prober.Snapshot{"H *S H": {}, "H *H H": {Leader: prober.Leader{ID: 1}, Lost: stepTime}} {
		synctest.Test(t, func(t *testing.T) {
			p := pickerOfAll(members)
			p.snapshot = s
			answered(p, 1, write, 10)
			first := ahead(p)
			if time.Sleep(firstSilence); first != "1" || ahead(p) != "none" {
				t.Errorf("%s: %s is ahead and then %s, want the leader and then none", members, first, ahead(p))
			}
		})
	}
}

// A member that has restarted knows no earlier token, and has the fewest locks.
func TestCallWithAnUnknownTokenTriesTheOtherMembers(t *testing.T) {
	for method, tt := range map[string]struct {
		message proto.Message
		want    string
	}{
		pb.KV_Range_FullMethodName: {&pb.RangeRequest{Serializable: true}, "2013"},
		pb.KV_Put_FullMethodName:   {&pb.PutRequest{}, "0123"},
		"/v3lockpb.Lock/Lock":      {nil, "2013"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := pickerOfAll("*H H H S U E h")
			p.all[0].conn.inFlight[lock].Store(5)
			p.all[1].conn.inFlight[lock].Store(5)
			answered(p, 2, login, 10)
			tried := ""
			invoke := func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
				picked, _ := p.Pick(balancer.PickInfo{Ctx: ctx})
				picked.Done(balancer.DoneInfo{})
				tried += ctx.(*call).conn.Address
				return rpctypes.ErrGRPCInvalidAuthToken
			}
			if _ = Unary(t.Context(), method, tt.message, nil, nil, invoke, ProxyOption{}); tried != tt.want {
				t.Errorf("%s has tried the members %s, want %s", method, tried, tt.want)
			}
		})
	}
}
