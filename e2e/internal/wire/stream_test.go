package wire

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// The fault that this guards against depends on the order of goroutines, and stops virtual time for ever.
func TestCancelEndsAStreamWhileItIsBeingRead(t *testing.T) {
	const attempts = 2000
	synctest.Test(t, func(t *testing.T) {
		listener := fakemember.Listen()
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		})}
		go server.Serve(listener)
		defer server.Close()
		dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
		client := New(Habits{API: JSON, Version: HTTP11}, "etcd:2379", nil, dial)
		defer client.Close()
		for range attempts {
			ctx, cancel := context.WithCancel(t.Context())
			watch, err := pb.NewWatchClient(client).Watch(ctx)
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				synctest.Wait()
				cancel()
			}()
			if _, err := watch.Recv(); status.Code(err) != codes.Canceled {
				t.Fatalf("got %v, want the cancellation", err)
			}
		}
	})
}
