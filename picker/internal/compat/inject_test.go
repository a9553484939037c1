package compat

import (
	"context"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// scriptedStream is a watch stream whose responses are messages or injections.
type scriptedStream struct {
	grpc.ClientStream
	ctx       context.Context
	requests  chan *pb.WatchRequest
	plain     chan *pb.WatchResponse
	injected  chan *pb.WatchResponse
	injection Injection
}

func (s *scriptedStream) Watch(ctx context.Context, _ ...grpc.CallOption) (pb.Watch_WatchClient, error) {
	s.ctx = ctx
	return s, nil
}

func (s *scriptedStream) Send(r *pb.WatchRequest) error {
	s.requests <- r
	return nil
}

func (s *scriptedStream) Recv() (*pb.WatchResponse, error) {
	m := &pb.WatchResponse{}
	for !s.injection.Next(m) {
		select {
		case r := <-s.plain:
			return r, nil
		case r := <-s.injected:
			s.injection = Inject(r)
		case <-s.ctx.Done():
			return nil, s.ctx.Err()
		}
	}
	return m, nil
}

// watchOnScript returns a watch of clientv3 with the ID 1.
func watchOnScript(t *testing.T) (*scriptedStream, clientv3.WatchChan) {
	s := &scriptedStream{requests: make(chan *pb.WatchRequest, 10), plain: make(chan *pb.WatchResponse), injected: make(chan *pb.WatchResponse)}
	watcher := clientv3.NewWatchFromWatchClient(s, clientv3.NewCtxClient(t.Context(), clientv3.WithZapLogger(zap.NewNop())))
	t.Cleanup(func() { watcher.Close() })
	go func() {
		<-s.requests
		s.plain <- &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: 1}, WatchId: 1, Created: true}
	}()
	return s, watcher.Watch(t.Context(), "key", clientv3.WithRev(1))
}

func TestInjectedRefusalEndsAWatchWithItsError(t *testing.T) {
	s, events := watchOnScript(t)
	s.injected <- &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: 1}, WatchId: 1, Canceled: true, CancelReason: rpctypes.ErrGRPCPermissionDenied.Error()}
	if r := <-events; !errors.Is(r.Err(), rpctypes.ErrPermissionDenied) {
		t.Fatalf("got %+v, want the error", r)
	}
	if r, open := <-events; open {
		t.Errorf("got %+v, want the end of the watch", r)
	}
}

func TestInjectedCreationIsInvisibleAndCancelsOnlyAnUnknownWatch(t *testing.T) {
	s, events := watchOnScript(t)
	for id := range int64(2) {
		s.injected <- &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: 1}, WatchId: id + 1, Created: true}
	}
	s.plain <- &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: 7}, WatchId: 1}
	if r := <-events; r.Header.GetRevision() != 7 {
		t.Errorf("the application got %+v", r)
	}
	if len(s.requests) != 1 || (<-s.requests).GetCancelRequest().GetWatchId() != 2 {
		t.Error("clientv3 did not cancel exactly the watch that it does not know")
	}
}
