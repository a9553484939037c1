package healthsvc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/healthsvc/internal/sockowner"
	"github.com/quorumwise/quorumwise/membership"
)

var localPeer = &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv6loopback}}

// The tests make no real connections, so the port of a peer says who owns its socket. All others are the shim's user.
const portOfRoot, portOfAnotherUser, portWithoutSocket = 1, 2, 3

func init() {
	ownerOfPeer = func(_, from netip.AddrPort) (sockowner.UID, error) {
		switch from.Port() {
		case portOfRoot:
			return sockowner.Root, nil
		case portOfAnotherUser:
			return sockowner.UID(os.Geteuid() + 1), nil
		case portWithoutSocket:
			return 0, errors.ErrUnsupported
		}
		return sockowner.UID(os.Geteuid()), nil
	}
}

// drainingFrom returns the context of a request with the header of [HoldDrain].
func drainingFrom(t *testing.T, p *peer.Peer) context.Context {
	return metadata.NewIncomingContext(peer.NewContext(t.Context(), p), metadata.Pairs(headerHoldDrain, "1"))
}

func TestWatchWithoutTheHeaderIsRefusedAndDrainsNothing(t *testing.T) {
	srv := NewServer()
	err := srv.Watch(&healthpb.HealthCheckRequest{Service: Drain}, &fakeStream{ctx: peer.NewContext(t.Context(), localPeer)})
	if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "etcd-hold-drain: 1") || srv.Draining() {
		t.Errorf("got %v, and the member drains: %v", err, srv.Draining())
	}
}

func TestSecondDrainOutlastsTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := NewServer()
		first, endFirst := context.WithCancel(drainingFrom(t, localPeer))
		go srv.Watch(&healthpb.HealthCheckRequest{Service: Drain}, &fakeStream{ctx: first})
		go srv.Watch(&healthpb.HealthCheckRequest{Service: Drain}, &fakeStream{ctx: drainingFrom(t, localPeer)})
		synctest.Wait()
		endFirst()
		if synctest.Wait(); !srv.Draining() {
			t.Error("the second drain has ended too")
		}
	})
}

func TestWhoMayDrainAMember(t *testing.T) {
	at := func(address string) net.Addr {
		a, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	loopback := func(port int) net.Addr { return &net.TCPAddr{IP: net.IPv6loopback, Port: port} }
	ignoresUsers := runtime.GOOS != "linux"
	verified := credentials.TLSInfo{State: tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{}}}}
	for _, tt := range []struct {
		name string
		peer peer.Peer
		may  bool
	}{
		{"loopback", peer.Peer{Addr: at("127.0.0.1:5"), LocalAddr: at("127.0.0.2:2378")}, true},
		{"the same host", peer.Peer{Addr: at("10.0.0.1:5"), LocalAddr: at("10.0.0.1:2378")}, true},
		{"root", peer.Peer{Addr: loopback(portOfRoot)}, true},
		{"another user", peer.Peer{Addr: loopback(portOfAnotherUser)}, ignoresUsers},
		{"another user with a certificate", peer.Peer{Addr: loopback(portOfAnotherUser), AuthInfo: verified}, ignoresUsers},
		{"an unknown user", peer.Peer{Addr: loopback(portWithoutSocket)}, ignoresUsers},
		{"another host", peer.Peer{Addr: at("10.0.0.2:5"), LocalAddr: at("10.0.0.1:2378")}, false},
		{"another host with TLS", peer.Peer{Addr: at("10.0.0.2:5"), LocalAddr: at("10.0.0.1:2378"), AuthInfo: credentials.TLSInfo{}}, false},
		{"another host with a certificate", peer.Peer{Addr: at("10.0.0.2:5"), LocalAddr: at("10.0.0.1:2378"), AuthInfo: verified}, false},
		{"a Unix socket with the name of an address", peer.Peer{Addr: &net.UnixAddr{Net: "unix", Name: "127.0.0.1:5"}}, false},
		{"no address", peer.Peer{Addr: &net.UnixAddr{}}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			srv := NewServer()
			ctx, cancel := context.WithCancel(drainingFrom(t, &tt.peer))
			ended := make(chan error, 1)
			go func() {
				ended <- srv.Watch(&healthpb.HealthCheckRequest{Service: Drain}, &fakeStream{ctx: ctx, sent: make(chan struct{}, 9)})
			}()
			synctest.Wait()
			if srv.Draining() != tt.may {
				t.Errorf("%s: the member drains: %v, want %v", tt.name, !tt.may, tt.may)
			}
			cancel()
			if err := <-ended; srv.Draining() || (status.Code(err) == codes.PermissionDenied) == tt.may {
				t.Errorf("%s: it still drains, or ended with %v", tt.name, err)
			}
		})
	}
}

func TestDrainingOutlastsARestartOfTheShim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lis atomic.Pointer[MemoryListener]
		lis.Store(new(ListenInMemory()))
		conn, err := grpc.NewClient("passthrough:", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return (*lis.Load()).DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ctx, cancel := context.WithCancel(t.Context())
		var confirmed atomic.Bool
		ended := make(chan error)
		go func() { ended <- HoldDrain(ctx, conn, func() { confirmed.Store(true) }) }()
		for run := range 2 {
			srv, health := grpc.NewServer(), NewServer()
			health.Publish(State{Report: membership.Report{Draining: true}})
			health.published = health.published.Add(time.Hour) // or it is forgotten if the client comes late
			healthpb.RegisterHealthServer(srv, health)
			go srv.Serve(localListener{*lis.Load()})
			time.Sleep(5 * time.Second) // This covers the backoff of gRPC and of HoldDrain.
			if !confirmed.Load() || !health.Draining() {
				t.Errorf("run %d of the shim: the drain is confirmed: %v, and held: %v", run+1, confirmed.Load(), health.Draining())
			}
			srv.Stop()
			time.Sleep(time.Second)
			confirmed.Store(false)
			lis.Store(new(ListenInMemory()))
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
