package gateway

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func withoutCertificate() (*tls.Config, error) { return &tls.Config{}, nil }

func withCertificate() (*tls.Config, error) {
	return &tls.Config{Certificates: make([]tls.Certificate, 1)}, nil
}

func TestEachGainOfAccessNeedsItsField(t *testing.T) {
	root, _ := withCertificate()
	asRoot := credentials.NewTLS(root)
	withCallback := func() (*tls.Config, error) {
		return &tls.Config{GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, nil }}, nil
	}
	admitting := func(clients tls.ClientAuthType) *tls.Config { return &tls.Config{ClientAuth: clients} }
	server := admitting(tls.NoClientCert)
	lending := func(server *tls.Config) Config {
		return Config{GRPC: &GRPCConfig{MemberTLS: withCertificate, ServerTLS: server, AllowPlainText: true, LendCertificate: true}}
	}
	ownCheck := admitting(tls.RequireAnyClientCert)
	ownCheck.VerifyConnection = func(tls.ConnectionState) error { return nil }
	anywhere, loopback := &net.TCPAddr{IP: net.IPv4zero}, &net.TCPAddr{IP: net.IPv6loopback}
	const accepted, toEverybody = "<nil>", "would lend it to everybody"
	for name, tt := range map[string]struct {
		config   Config
		listener net.Addr
		want     string
	}{
		"plain members":                   {Config{}, anywhere, accepted},
		"the relay":                       {Config{Relay: true, Credentials: asRoot}, anywhere, accepted},
		"TLS on both sides":               {Config{GRPC: &GRPCConfig{MemberTLS: withoutCertificate, ServerTLS: server}}, anywhere, accepted},
		"https endpoints":                 {Config{Endpoints: []string{"https://a:2379"}}, loopback, "AllowPlainText"},
		"root's credentials":              {Config{Credentials: asRoot}, loopback, "AllowPlainText"},
		"those with an empty GRPCConfig":  {Config{Credentials: asRoot, GRPC: &GRPCConfig{}}, anywhere, "AllowPlainText"},
		"those with ServerTLS":            {Config{Credentials: asRoot, GRPC: &GRPCConfig{ServerTLS: server}}, anywhere, "MemberTLS is nil"},
		"plain text by accident":          {Config{GRPC: &GRPCConfig{MemberTLS: withoutCertificate}}, loopback, "AllowPlainText"},
		"plain text on request":           {Config{GRPC: &GRPCConfig{MemberTLS: withoutCertificate, AllowPlainText: true}}, loopback, accepted},
		"a certificate":                   {Config{GRPC: &GRPCConfig{MemberTLS: withCertificate, ServerTLS: server}}, loopback, "LendCertificate"},
		"a callback for a certificate":    {Config{GRPC: &GRPCConfig{MemberTLS: withCallback, ServerTLS: server}}, loopback, "LendCertificate"},
		"lending on loopback":             {lending(nil), loopback, accepted},
		"lending to all":                  {lending(nil), anywhere, toEverybody},
		"lending to all with TLS":         {lending(server), anywhere, toEverybody},
		"lending for any certificate":     {lending(admitting(tls.RequireAnyClientCert)), anywhere, toEverybody},
		"lending for an optional one":     {lending(admitting(tls.VerifyClientCertIfGiven)), anywhere, toEverybody},
		"lending for a verified one":      {lending(admitting(tls.RequireAndVerifyClientCert)), anywhere, accepted},
		"lending after the program's own": {lending(ownCheck), anywhere, accepted},
	} {
		if err := tt.config.withDefaults().validateAccess(tt.listener); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got %v, want %q", name, err, tt.want)
		}
	}
}

func TestRelayTakesNoGRPCConfig(t *testing.T) {
	if err := Run(t.Context(), Config{Relay: true, GRPC: &GRPCConfig{}}); !strings.Contains(fmt.Sprint(err), "contradict") {
		t.Errorf("got %v, want an error about both fields", err)
	}
}

func TestZeroConfigForwards(t *testing.T) {
	g := newGateway(Config{Endpoints: three}, fakemember.Listen())
	defer g.views.close()
	m, err := g.newMode(nil)
	forwarding, isForwarding := m.(*grpcMode)
	if err != nil || !isForwarding {
		t.Fatalf("the mode is %T: %v", m, err)
	}
	forwarding.channel.Close()
	forwarding.stop()
}
