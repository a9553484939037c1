package route

import (
	"context"
	"errors"
	"io"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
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

func TestDownloadOfAProxyBeginsAtAMemberThatKnowsTheToken(t *testing.T) {
	const snapshot = pb.Maintenance_Snapshot_FullMethodName
	refusal, denial := rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCPermissionDenied
	for _, tt := range []struct {
		name, method string
		proxied      bool
		streams      [][]error // What each member that is tried answers. The last result is the caller's.
	}{
		{"the third member knows it", snapshot, true, [][]error{{refusal}, {refusal}, {nil, io.EOF}}},
		{"none does", snapshot, true, [][]error{{refusal}, {refusal}, {refusal}}},
		{"another refusal", snapshot, true, [][]error{{denial}}},
		{"the response has begun", snapshot, true, [][]error{{nil, refusal}}},
		{"clientv3 logs in by itself", snapshot, false, [][]error{{refusal}}},
		{"an unknown stream may have several requests", "/unknown.Service/Stream", true, [][]error{{refusal}}},
	} {
		p, tried := pickerOfAll("*H H H"), map[*Conn]bool{}
		var want error
		open := func(ctx context.Context) (grpc.ClientStream, error) {
			if len(tried) == len(tt.streams) {
				return nil, errors.New("one stream too many")
			}
			results := tt.streams[len(tried)]
			err := pick(ctx, p)
			tried[ctx.(*call).conn], want = true, results[len(results)-1]
			return &scriptedStream{results: results}, err
		}
		s, err := OpenUnmovable(t.Context(), StreamConfig{Method: tt.method, Open: open, Proxied: tt.proxied})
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
