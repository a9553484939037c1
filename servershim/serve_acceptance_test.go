//go:build acceptance

package servershim

import (
	"runtime"
	"testing"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	"github.com/quorumwise/quorumwise/healthsvc"
)

// This test measures the heap of the whole process, which depends on scheduling.

func TestAListenerTakesLittleMemory(t *testing.T) {
	dial := serve(t, bufconn.Listen(1<<10))
	used := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := used()
	const listeners = 200
	for range listeners {
		stream, err := dial().Watch(t.Context(), &healthpb.HealthCheckRequest{Service: healthsvc.Quorum})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil {
			t.Fatal(err)
		}
	}
	if each := (used() - before) / listeners; each > 50_000 { // with the end of the client
		t.Errorf("%d bytes for a connection and its stream", each)
	}
}
