//go:build acceptance

package gateway

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
)

// This test runs in virtual time, but its 10,000 streams take too much CPU for the default run.

func TestGRPCRefusesOneCallTooManyAtOnce(t *testing.T) {
	playGRPC(t, Config{}, func(s *story, conn *grpc.ClientConn) {
		kv, began := pb.NewKVClient(conn), time.Now()
		ctx, cancel := context.WithCancel(s.Context())
		for range forward.MaxCalls { // These never send their request.
			if _, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, pb.KV_Put_FullMethodName); err != nil {
				s.Fatal(err)
			}
		}
		synctest.Wait()
		if _, err := kv.Range(s.Context(), listAll); status.Code(err) != codes.ResourceExhausted {
			s.Errorf("one call too many: %v", err)
		}
		cancel()
		synctest.Wait()
		if sent, _ := s.Puts(); sent > 0 || time.Since(began) > 0 {
			s.Errorf("%d Puts were forwarded, and the refusals took %v", sent, time.Since(began))
		}
		if _, err := kv.Range(s.Context(), listAll); err != nil {
			s.Errorf("afterwards: %v", err)
		}
	})
}
