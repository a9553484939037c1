package gateway

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/client/gateway/internal/mux"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// newTLS returns the settings of a gateway at 127.0.0.1 and of its clients.
func newTLS(t *testing.T) (server, client *tls.Config) {
	pair, err := testcert.Issue(testcert.Request{Hosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(pair.Cert)
	clock := func() time.Time { return pair.Cert.NotBefore } // A bubble has a clock of its own.
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key}}, SessionTicketsDisabled: true},
		&tls.Config{RootCAs: roots, ServerName: "127.0.0.1", Time: clock}
}

func TestGRPCClientWithTLSMayIdleBeforeItsFirstCall(t *testing.T) {
	server, client := newTLS(t)
	for _, idle := range []time.Duration{0, mux.FirstRequestWait, time.Minute} {
		play(t, Config{Endpoints: three, GRPC: &GRPCConfig{ServerTLS: server}}, "", func(s *story) {
			s.Cleanup(func() { time.Sleep(time.Second) }) // The picker releases its connections within a second.
			dials := 0
			conn, err := grpc.NewClient("passthrough:///127.0.0.1", grpc.WithTransportCredentials(credentials.NewTLS(client)),
				grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
					dials++
					return s.lis.DialContext(ctx)
				}))
			if err != nil {
				s.Fatal(err)
			}
			defer conn.Close()
			conn.Connect()
			if synctest.Wait(); conn.GetState() != connectivity.Ready {
				s.Errorf("the connection is %v before the first call", conn.GetState())
			}
			for _, pause := range []time.Duration{idle, time.Minute} {
				time.Sleep(pause)
				if _, err := pb.NewKVClient(conn).Put(s.Context(), &pb.PutRequest{}); err != nil || dials != 1 {
					s.Errorf("idle for %v: %v, after %d dials", idle, err, dials)
				}
			}
		})
	}
}

func TestSilentTLSClientIsClosed(t *testing.T) {
	server, config := newTLS(t)
	play(t, Config{Endpoints: three, GRPC: &GRPCConfig{ServerTLS: server}}, "", func(s *story) {
		s.Cleanup(func() { time.Sleep(time.Second) })
		began, client := time.Now(), tls.Client(s.connects(), config)
		io.WriteString(client, "PRI")
		if _, err := io.ReadAll(client); time.Since(began) != mux.SniffTimeout {
			s.Errorf("closed after %v (%v), want %v", time.Since(began), err, mux.SniffTimeout)
		}
	})
}
