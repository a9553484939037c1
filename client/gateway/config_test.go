package gateway

import (
	"crypto/tls"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestPlainTextToTLSEndpointsIsLogged(t *testing.T) {
	for name, c := range map[string]struct {
		config Config
		warns  bool
	}{
		"https":                  {Config{Relay: true, Endpoints: []string{"https://a:2379"}}, true},
		"https with credentials": {Config{Relay: true, Endpoints: []string{"https://a:2379"}, Credentials: credentials.NewTLS(nil)}, false},
		"http":                   {Config{Relay: true, Endpoints: []string{"http://a:2379", "b:2379"}}, false},
		"SRV records with TLS":   {Config{Relay: true, DiscoverySRV: "example.test"}, true},
		"any SRV records":        {Config{Relay: true, DiscoverySRV: "example.test", InsecureDiscovery: true}, false},
	} {
		output := captureLog(t)
		newGateway(c.config, fakemember.Listen()).views.close()
		if warned := strings.Contains(output.String(), "Config.Credentials"); warned != c.warns {
			t.Errorf("%s: warned is %v, want %v", name, warned, c.warns)
		}
	}
}

// listenerAt claims an address without opening a socket.
type listenerAt struct {
	net.Listener
	address net.Addr
}

func (l listenerAt) Addr() net.Addr { return l.address }

func TestPlainTextBeyondLoopbackBeforeTLSMembersIsLogged(t *testing.T) {
	secure := credentials.NewTLS(nil)
	anywhere, loopback := &net.TCPAddr{IP: net.IPv4zero}, &net.TCPAddr{IP: net.IPv6loopback}
	for name, c := range map[string]struct {
		config  Config
		address net.Addr
		warns   bool
	}{
		"all addresses":       {Config{GRPC: &GRPCConfig{MemberTLS: withoutCertificate}}, anywhere, true},
		"one address":         {Config{GRPC: &GRPCConfig{MemberTLS: withoutCertificate}}, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}, true},
		"loopback":            {Config{GRPC: &GRPCConfig{MemberTLS: withoutCertificate}}, loopback, false},
		"Unix socket":         {Config{GRPC: &GRPCConfig{MemberTLS: withoutCertificate}}, &net.UnixAddr{Name: "gateway.sock"}, false},
		"a certificate":       {Config{GRPC: &GRPCConfig{MemberTLS: withoutCertificate, ServerTLS: &tls.Config{}}}, anywhere, false},
		"members without TLS": {Config{GRPC: &GRPCConfig{}}, anywhere, false},
		"relay":               {Config{Credentials: secure, Relay: true}, anywhere, false},
	} {
		output := captureLog(t)
		g := newGateway(c.config, listenerAt{address: c.address})
		g.views.close()
		g.flushLog()
		if warned := strings.Contains(output.String(), "--cert-file"); warned != c.warns {
			t.Errorf("%s: warned is %v, want %v", name, warned, c.warns)
		}
	}
}
