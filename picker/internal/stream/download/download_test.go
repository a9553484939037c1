package download

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/prober"
)

// scriptedStream returns one result for each RecvMsg, once it has had a request.
type scriptedStream struct {
	grpc.ClientStream
	results    []error
	hasRequest bool
}

func (s *scriptedStream) SendMsg(any) error {
	s.hasRequest = true
	return nil
}

func (s *scriptedStream) CloseSend() error             { return nil }
func (s *scriptedStream) Header() (metadata.MD, error) { return nil, nil }

func (s *scriptedStream) RecvMsg(any) error {
	if !s.hasRequest {
		return errors.New("the member has had no request")
	}
	result := s.results[0]
	s.results = s.results[1:]
	return result
}

type readyPicker struct{}

func (readyPicker) Pick(balancer.PickInfo) (balancer.PickResult, error) {
	return balancer.PickResult{}, nil
}

// threeMembers returns the picker of a healthy cluster.
func threeMembers() (p balancer.Picker) {
	topology := route.Topology{Snapshot: &prober.Snapshot{}}
	for range 3 {
		ready := balancer.State{ConnectivityState: connectivity.Ready, Picker: readyPicker{}}
		topology.Conns = append(topology.Conns, route.ConnState{Conn: &inflight.Conn{}, State: ready, Health: prober.Member{State: prober.Healthy}})
	}
	route.NewLoop(func(s balancer.State) { p = s.Picker }, nil).Step(time.Now(), topology)
	return p
}

func TestDownloadOfTheGatewayBeginsAtAMemberThatKnowsTheToken(t *testing.T) {
	const snapshot = pb.Maintenance_Snapshot_FullMethodName
	refusal, denial := rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCPermissionDenied
	for _, tt := range []struct {
		name, method string
		ofGateway    bool
		streams      [][]error // What each member that is tried answers. The last result is the caller's.
	}{
		{"the third member knows it", snapshot, true, [][]error{{refusal}, {refusal}, {nil, io.EOF}}},
		{"none does", snapshot, true, [][]error{{refusal}, {refusal}, {refusal}}},
		{"another refusal", snapshot, true, [][]error{{denial}}},
		{"the response has begun", snapshot, true, [][]error{{nil, refusal}}},
		{"clientv3 logs in by itself", snapshot, false, [][]error{{refusal}}},
		{"an unknown stream may have several requests", "/unknown.Service/Stream", true, [][]error{{refusal}}},
	} {
		p, tried := threeMembers(), map[*inflight.Conn]bool{}
		var want error
		open := func(ctx context.Context) (grpc.ClientStream, error) {
			if len(tried) == len(tt.streams) {
				return nil, errors.New("one stream too many")
			}
			results := tt.streams[len(tried)]
			_, err := p.Pick(balancer.PickInfo{Ctx: ctx})
			conn, _ := ctx.(*inflight.Call).LatestSend()
			tried[conn], want = true, results[len(results)-1]
			return &scriptedStream{results: results}, err
		}
		options := map[bool]send.Options{true: {Caller: send.UnknownCaller{}}}[tt.ofGateway]
		s, err := Open(t.Context(), send.StreamConfig{Method: tt.method, Open: open, Options: options})
		if err == nil {
			err = s.SendMsg(&pb.SnapshotRequest{})
		}
		for err == nil {
			err = s.RecvMsg(&pb.SnapshotResponse{})
		}
		if !errors.Is(err, want) || len(tried) != len(tt.streams) {
			t.Errorf("%s: got %v from %d members, want %v from %d", tt.name, err, len(tried), want, len(tt.streams))
		}
	}
}
