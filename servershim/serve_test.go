package servershim

import (
	"context"
	"net"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/quorumwise/quorumwise/healthsvc"
)

// serve runs a server with the shim's limits until the test ends, and returns what connects to it.
func serve(t *testing.T) (dial func() healthpb.HealthClient) {
	lis := bufconn.Listen(1 << 10)
	server := newServer(grpc.Creds(insecure.NewCredentials()))
	healthpb.RegisterHealthServer(server, healthsvc.NewServer())
	go server.Serve(lis)
	t.Cleanup(server.Stop)
	return func() healthpb.HealthClient {
		conn, err := grpc.NewClient("passthrough:", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithReadBufferSize(0), grpc.WithWriteBufferSize(0),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return healthpb.NewHealthClient(conn)
	}
}

func TestAListenerTakesLittleMemory(t *testing.T) {
	dial := serve(t)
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

func TestLongHeadersAreRefused(t *testing.T) {
	client := serve(t)()
	for length, fits := range map[int]bool{1 << 10: true, 17 << 10: false} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "x", strings.Repeat("x", length))
		if _, err := client.List(ctx, nil); (err == nil) != fits {
			t.Errorf("headers of %d bytes: %v", length, err)
		}
	}
}

func TestAnAddressWithAZoneIsDialled(t *testing.T) {
	lis, err := net.Listen("tcp", "[::1%lo]:0")
	if err != nil {
		t.Skip(err)
	}
	server := grpc.NewServer()
	go server.Serve(lis)
	defer server.Stop()
	_, port, _ := net.SplitHostPort(lis.Addr().String())
	conn, err := TLS{}.Dial("http://[::1%25lo]:"+port, "")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := healthpb.NewHealthClient(conn).List(t.Context(), nil); status.Code(err) != codes.Unimplemented {
		t.Errorf("%v, want the answer of the server", err)
	}
}

func TestWhereAnEndpointIsDialled(t *testing.T) {
	for endpoint, want := range map[string]string{
		" a:2379":                      "dns:///a:2378", // after a comma
		"http://[fe80::1%25eth0]:2379": "dns:///%5Bfe80::1%25eth0%5D:2378",
	} {
		conn, err := TLS{}.Dial(endpoint, "2378")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if conn.Target() != want {
			t.Errorf("%q: %s, want %s", endpoint, conn.Target(), want)
		}
	}
}
