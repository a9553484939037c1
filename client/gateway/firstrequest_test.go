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
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"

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

func TestFirstRequestTellsTheProtocol(t *testing.T) {
	request := func(contentType string) func(*http2.Framer) {
		return func(f *http2.Framer) {
			const contentTypeByIndex = "\x0f\x10" // RFC 7541, section 6.2.2
			block := append(append([]byte(contentTypeByIndex), byte(len(contentType))), contentType...)
			f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block, EndHeaders: true})
			f.WriteSettingsAck()
		}
	}
	withoutPush := func(send func(*http2.Framer)) func(*http2.Framer) {
		return func(f *http2.Framer) {
			f.WriteSettings(http2.Setting{ID: http2.SettingEnablePush})
			send(f)
		}
	}
	idle := func(f *http2.Framer) { f.WriteSettingsAck() }
	for name, tt := range map[string]struct {
		offersHTTP1 bool
		send        func(*http2.Framer)
		want        protocol
		takes       time.Duration
	}{
		"gRPC library":                 {false, withoutPush(request("application/grpc+proto")), protocolGRPC, 0},
		"idle gRPC library":            {false, idle, protocolGRPC, firstRequestWait},
		"keepalive":                    {false, func(f *http2.Framer) { f.WritePing(false, [8]byte{}); idle(f) }, protocolGRPC, 0},
		"grpc-go with shared settings": {true, request("application/grpc"), protocolGRPC, 0},
		"gRPC from an HTTP library":    {true, withoutPush(request("application/grpc")), protocolMixed, 0},
		"idle browser":                 {true, idle, protocolMixed, firstRequestWait},
		"JSON with only h2":            {false, request("application/json"), protocolHTTP2, 0},
		"JSON from curl":               {true, withoutPush(request("application/json")), protocolHTTP2, 0},
		"no end of other frames": {false, func(f *http2.Framer) {
			for f.WriteWindowUpdate(0, 1) == nil {
			}
		}, protocolGRPC, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			defer server.Close()
			go io.Copy(io.Discard, client)
			go tt.send(http2.NewFramer(client, nil))
			began, o := time.Now(), opening{offersHTTP1: tt.offersHTTP1}
			frames, err := o.read(server)
			if got := o.protocol(); got != tt.want || err != nil || time.Since(began) != tt.takes || len(frames) > maxSniffedBytes {
				t.Errorf("%s: protocol %d (%v) after %v and %d bytes, want %d after %v", name, got, err, time.Since(began), len(frames), tt.want, tt.takes)
			}
		})
	}
}

func TestGRPCClientWithTLSMayIdleBeforeItsFirstCall(t *testing.T) {
	server, client := newTLS(t)
	for _, idle := range []time.Duration{0, firstRequestWait, time.Minute} {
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
		io.WriteString(client, prefaceStart)
		if _, err := io.ReadAll(client); time.Since(began) != sniffTimeout {
			s.Errorf("closed after %v (%v), want %v", time.Since(began), err, sniffTimeout)
		}
	})
}
