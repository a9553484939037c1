package picker

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// contextRecorder is a pb.WatchClient that opens no stream.
type contextRecorder chan context.Context

func (r contextRecorder) Watch(ctx context.Context, _ ...grpc.CallOption) (pb.Watch_WatchClient, error) {
	offer(r, ctx)
	return nil, errors.New("not opened")
}

// This fails if clientv3 changes the context of its watch streams, which would turn resumption off.
func TestWatcherOfClientv3IsRecognized(t *testing.T) {
	recorder := make(contextRecorder, 1)
	watcher := clientv3.NewWatchFromWatchClient(recorder, nil)
	defer watcher.Close()
	watcher.Watch(t.Context(), "key")
	for ctx, want := range map[context.Context]bool{<-recorder: true, t.Context(): false} {
		withDeadline, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		for name, derived := range map[string]context.Context{"a type of its own": struct{ context.Context }{ctx}, "a deadline": withDeadline} {
			if got := isClientv3Watcher(derived); got != want {
				t.Errorf("after an interceptor has added %s to %v: got %t, want %t", name, ctx, got, want)
			}
		}
	}
}
