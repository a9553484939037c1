package servershim

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim/internal/connlimit"
)

// verifiedClients makes every client look as if it had a certificate. A connection in memory has no owner, so it is not local.
type verifiedClients struct {
	credentials.TransportCredentials
}

func (verifiedClients) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, credentials.TLSInfo{State: tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{}}}}, nil
}

func TestFullShimAnswersChecksAndDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		lis, health, registry := fakemember.Listen(), healthsvc.NewServer(), prometheus.NewRegistry()
		limited := limitConnections(connlimit.Limits{Connections: 1, Guests: 3}, slog.New(slog.NewTextHandler(&log, nil)), registry)
		health.SetDrainPolicy("verified", nil)
		server := newServer(grpc.Creds(verifiedClients{insecure.NewCredentials()}))
		healthpb.RegisterHealthServer(server, limitedHealth{health, limited})
		go server.Serve(limited.Limit(lis))
		defer server.Stop()
		dial := func() *grpc.ClientConn {
			conn, err := grpc.NewClient("passthrough:", grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			return conn
		}
		watch := func(conn *grpc.ClientConn, service string, want codes.Code) {
			t.Helper()
			ctx := metadata.AppendToOutgoingContext(t.Context(), "etcd-hold-drain", "1")
			stream, err := healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{Service: service})
			if err == nil {
				_, err = stream.Recv()
			}
			if status.Code(err) != want {
				t.Fatalf("Watch of %s: %v, want %v", service, err, want)
			}
		}

		began, first := time.Now(), dial()
		watch(first, healthsvc.Quorum, codes.OK)
		watch(dial(), healthsvc.Quorum, codes.ResourceExhausted)
		watch(dial(), healthsvc.Drain, codes.OK)
		for range 20 {
			idle, err := lis.DialContext(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			go io.Copy(io.Discard, idle)
		}
		if _, err := healthsvc.Ask(t.Context(), dial()); err != nil || time.Since(began) != 0 || limited.Open() != 4 {
			t.Errorf("Ask: %v after %v, with %d connections", err, time.Since(began), limited.Open())
		}

		time.Sleep(10 * time.Second)
		synctest.Wait()
		values := gathered(t, registry)
		if !health.Draining() || values["quorumshim_connections"] != 2 || values["quorumshim_refused_connections_total"] != 22 {
			t.Errorf("draining %v, metrics %v", health.Draining(), values)
		}
		if strings.Count(log.String(), "connection limit reached") != 1 {
			t.Errorf("want one line in the log:\n%s", &log)
		}

		waiting := dial()
		watch(waiting, healthsvc.Quorum, codes.ResourceExhausted)
		first.Close()
		synctest.Wait()
		watch(waiting, healthsvc.Quorum, codes.OK)
	})
}
