package compat

import (
	"context"
	"errors"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// checkWatcher returns the assumptions about a Watcher that hold. It creates a watch, confirms it, and ends it with an error.
func checkWatcher(ctx context.Context) (held []Assumption) {
	member := &refusingMember{}
	cli := clientv3.NewCtxClient(ctx, clientv3.WithZapLogger(zap.NewNop()))
	watcher := clientv3.NewWatchFromWatchClient(member, cli)
	defer watcher.Close()
	first := <-watcher.Watch(ctx, "key", clientv3.WithRev(1))
	if member.recognized.Load() {
		held = append(held, WatcherIsRecognized)
	}
	if errors.Is(first.Err(), rpctypes.ErrPermissionDenied) {
		held = append(held, InjectionWorks)
	}
	return held
}

// refusingMember is a pb.WatchClient.
type refusingMember struct{ recognized atomic.Bool }

type refusingStream struct {
	grpc.ClientStream
	ctx       context.Context
	created   chan struct{}
	script    []*pb.WatchResponse // What is still to be injected.
	injection Injection
}

// Watch implements pb.WatchClient.
func (m *refusingMember) Watch(ctx context.Context, _ ...grpc.CallOption) (pb.Watch_WatchClient, error) {
	m.recognized.Store(hasWatcherContext(ctx))
	return &refusingStream{ctx: ctx, created: make(chan struct{}, 1)}, nil
}

// Send implements pb.Watch_WatchClient.
func (s *refusingStream) Send(r *pb.WatchRequest) error {
	if r.GetCreateRequest() != nil {
		select {
		case s.created <- struct{}{}:
		default:
		}
	}
	return nil
}

// Recv implements pb.Watch_WatchClient.
func (s *refusingStream) Recv() (*pb.WatchResponse, error) {
	header := &pb.ResponseHeader{Revision: 1}
	message := &pb.WatchResponse{}
	for !s.injection.Next(message) {
		if len(s.script) > 0 {
			s.injection, s.script = Inject(s.script[0]), s.script[1:]
			continue
		}
		select {
		case <-s.created:
			s.script = []*pb.WatchResponse{
				{Header: header, Created: true},
				{Header: header, Canceled: true, CancelReason: rpctypes.ErrGRPCPermissionDenied.Error()},
			}
			return &pb.WatchResponse{Header: header, Created: true}, nil
		case <-s.ctx.Done():
			return nil, s.ctx.Err()
		}
	}
	return message, nil
}

// CloseSend implements grpc.ClientStream.
func (s *refusingStream) CloseSend() error { return nil }

// Context implements grpc.ClientStream.
func (s *refusingStream) Context() context.Context { return s.ctx }
