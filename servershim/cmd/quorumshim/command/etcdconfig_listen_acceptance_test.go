//go:build acceptance

package command

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim"
)

// These tests need port 2378 on several loopback addresses, and their clients have one second to connect.

// loopbackPair returns two addresses of this process alone, so that their port 2378 is free.
func loopbackPair(t *testing.T) (first, second string) {
	address := func(n int) string { return fmt.Sprintf("127.%d.%d.%d", n, os.Getpid()/250%256, 1+os.Getpid()%250) }
	lis, err := net.Listen("tcp", address(98)+":0")
	if err != nil {
		t.Skipf("this system has only one loopback address: %v", err)
	}
	lis.Close()
	return address(98), address(99)
}

// startOnEtcdsAddresses runs a shim without --listen, and returns its log once it listens.
func startOnEtcdsAddresses(t *testing.T, config string, flags ...string) *output {
	log, _ := start(t, append([]string{"serve", "--etcd-config", tempFile(t, "etcd.conf", config), "--drain-time=0",
		"--drop-late-writes=false", "--etcd-endpoint=http://" + listen(t, "", "", nil)}, flags...)...)
	says(t, log, "listening")
	return log
}

func dialShim(t *testing.T, files servershim.TLS, host string) *grpc.ClientConn {
	conn, err := files.Dial(host, "2378")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func checkLive(t *testing.T, conn *grpc.ClientConn) error {
	_, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{Service: "etcd.live"})
	return err
}

// tryDrain returns nil if the shim confirms a drain, which then ends.
func tryDrain(t *testing.T, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(t.Context(), eventTimeout)
	defer cancel()
	if err := healthsvc.HoldDrain(ctx, conn, cancel); err != nil || ctx.Err() == context.Canceled {
		return err
	}
	return ctx.Err()
}

func TestShimListensOnEveryAddressOfEtcd(t *testing.T) {
	first, second := loopbackPair(t)
	startOnEtcdsAddresses(t, fmt.Sprintf("listen-client-urls: http://%s:2379,http://%s:2379", first, second))
	for _, host := range []string{first, second} {
		if err := checkLive(t, dialShim(t, servershim.TLS{}, host)); err != nil {
			t.Errorf("%s: %v", host, err)
		}
	}
}

func TestListenFlagReplacesEveryAddressOfEtcd(t *testing.T) {
	first, second := loopbackPair(t)
	startOnEtcdsAddresses(t, fmt.Sprintf("listen-client-urls: http://%s:2379,http://%s:2379", first, second), "--listen", second+":2378")
	if err := checkLive(t, dialShim(t, servershim.TLS{}, first)); status.Code(err) != codes.Unavailable {
		t.Errorf("the address that --listen omits gives %v", err)
	}
}

func TestOccupiedAdditionalAddressIsOnlyAWarning(t *testing.T) {
	first, second := loopbackPair(t)
	occupant, err := net.Listen("tcp", second+":2378")
	if err != nil {
		t.Fatal(err)
	}
	defer occupant.Close()
	log := startOnEtcdsAddresses(t, fmt.Sprintf("listen-client-urls: http://%s:2379,http://%s:2379", first, second))
	says(t, log, "WARN.*"+second+":2378.*in use")
	if err := checkLive(t, dialShim(t, servershim.TLS{}, first)); err != nil {
		t.Error(err)
	}
}

func TestConnectionLimitCoversAllAddresses(t *testing.T) {
	first, second := loopbackPair(t)
	startOnEtcdsAddresses(t, fmt.Sprintf("listen-client-urls: http://%s:2379,http://%s:2379", first, second), "--max-connections=1")
	for i, want := range []codes.Code{codes.OK, codes.ResourceExhausted} {
		conn := dialShim(t, servershim.TLS{}, []string{first, second}[i])
		stream, err := healthpb.NewHealthClient(conn).Watch(t.Context(), &healthpb.HealthCheckRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != want {
			t.Errorf("connection %d: %v, want %v", i+1, err, want)
		}
	}
}

// enterMixedSchemes returns the configuration of a member that serves TLS on one address and plain
// text on another, and the files of a TLS client.
func enterMixedSchemes(t *testing.T, secure, plain string) (config string, client servershim.TLS) {
	t.Chdir(t.TempDir())
	newCA(t, ".", "ca").issue("server", secure+" "+plain, time.Hour)
	config = fmt.Sprintf("%sETCD_LISTEN_CLIENT_URLS=http://%s:2379,https://%s:2379", mutualTLSVariables, plain, secure)
	return config, servershim.TLS{CA: "ca.pem", Cert: "server.pem", Key: "server.key"}
}

func TestPlainTextClientsOfATLSMemberMayWatchButNotDrain(t *testing.T) {
	secure, plain := loopbackPair(t)
	config, client := enterMixedSchemes(t, secure, plain)
	startOnEtcdsAddresses(t, config)
	if err := checkLive(t, dialShim(t, servershim.TLS{}, plain)); err != nil {
		t.Fatalf("plain text where etcd serves it: %v", err)
	}
	if checkLive(t, dialShim(t, servershim.TLS{}, secure)) == nil {
		t.Error("plain text is served where etcd requires TLS")
	}
	if err := tryDrain(t, dialShim(t, servershim.TLS{}, plain)); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a drain without a certificate gives %v", err)
	}
	if err := tryDrain(t, dialShim(t, client, secure)); err != nil {
		t.Errorf("a drain with a certificate gives %v", err)
	}
}

func TestTLSFlagRulesOutPlainText(t *testing.T) {
	secure, plain := loopbackPair(t)
	config, _ := enterMixedSchemes(t, secure, plain)
	log := startOnEtcdsAddresses(t, config, "--trusted-ca-file=ca.pem")
	if checkLive(t, dialShim(t, servershim.TLS{}, plain)) == nil {
		t.Error("a client without a certificate is admitted")
	}
	if !strings.Contains(log.String(), "http://"+plain+":2379") {
		t.Errorf("no warning names the URL whose clients are left out:\n%s", log)
	}
}
