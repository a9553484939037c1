package servershim

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
)

// memoryListener is a listener that also makes the connections of its clients.
type memoryListener interface {
	net.Listener
	DialContext(context.Context) (net.Conn, error)
}

// serve runs a server with the shim's limits until the test ends, and returns what connects to it.
func serve(t *testing.T, lis memoryListener) (dial func() healthpb.HealthClient) {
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

func TestLongHeadersAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := serve(t, fakemember.Listen())()
		for length, fits := range map[int]bool{1 << 10: true, 17 << 10: false} {
			ctx := metadata.AppendToOutgoingContext(t.Context(), "x", strings.Repeat("x", length))
			if _, err := client.List(ctx, nil); (err == nil) != fits {
				t.Errorf("headers of %d bytes: %v", length, err)
			}
		}
	})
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
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := healthpb.NewHealthClient(conn).List(ctx, nil, grpc.WaitForReady(true)); status.Code(err) != codes.Unimplemented {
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
