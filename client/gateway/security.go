package gateway

// A gateway that forwards calls ends its clients' connections, and reaches etcd on its own. This file makes sure that no
// client gains access by that, unless a field of the configuration asks for it.

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

var (
	errDropsTLS = errors.New("the members speak TLS, but the gateway would serve plain text: set GRPCConfig.ServerTLS, " +
		"or Config.Relay to pass TLS through, or GRPCConfig.AllowPlainText")
	errNoMemberTLS = errors.New("the members speak TLS, but GRPCConfig.MemberTLS is nil: set it, or Config.Relay to pass TLS through")
	errWouldLend   = errors.New("GRPCConfig.MemberTLS has a client certificate, with which every client would act at etcd: remove it, " +
		"or set Config.Relay so that clients keep their own, or set GRPCConfig.LendCertificate")
)

// hasTLSMembers reports whether the members speak TLS. The endpoints decide only if no field for the connections does.
func (c Config) hasTLSMembers() bool {
	if c.GRPC.MemberTLS == nil && c.Credentials == nil {
		return c.source().NamesTLS()
	}
	return c.GRPC.MemberTLS != nil || isSecure(c.Credentials)
}

func isSecure(c credentials.TransportCredentials) bool {
	return c != nil && c.Info().SecurityProtocol != insecure.NewCredentials().Info().SecurityProtocol
}

// dropsTLS reports whether clients reach members that speak TLS without it.
func (c Config) dropsTLS() bool { return !c.Relay && c.GRPC.ServerTLS == nil && c.hasTLSMembers() }

// validateAccess looks at the address of the socket, which may come from systemd instead of ListenAddr.
func (c Config) validateAccess(listener net.Addr) error {
	if c.Relay || !c.hasTLSMembers() {
		return nil
	}
	if c.dropsTLS() && !c.GRPC.AllowPlainText {
		return errDropsTLS
	}
	if c.GRPC.MemberTLS == nil {
		return errNoMemberTLS
	}
	if c.GRPC.LendCertificate {
		return c.GRPC.validateLending(listener)
	}
	member, err := c.GRPC.MemberTLS()
	if err != nil {
		return fmt.Errorf("GRPCConfig.MemberTLS: %w", err)
	}
	if len(member.Certificates) > 0 || member.GetClientCertificate != nil {
		return errWouldLend
	}
	return nil
}

func (c *GRPCConfig) validateLending(listener net.Addr) error {
	if isBeyondLoopback(listener) && !verifiesClients(c.ServerTLS) {
		return fmt.Errorf("--lend-certificate would lend it to everybody who reaches %v: listen on loopback, or require client certificates with --trusted-ca-file", listener)
	}
	return nil
}

// verifiesClients reports whether a server admits only clients with a certificate that it has checked.
func verifiesClients(server *tls.Config) bool {
	if server == nil {
		return false
	}
	hasOwnCheck := server.VerifyPeerCertificate != nil || server.VerifyConnection != nil
	return server.ClientAuth == tls.RequireAndVerifyClientCert || server.ClientAuth == tls.RequireAnyClientCert && hasOwnCheck
}

// isBeyondLoopback reports whether other hosts can reach a listener.
func isBeyondLoopback(listener net.Addr) bool {
	tcp, isTCP := listener.(*net.TCPAddr)
	return isTCP && !tcp.IP.IsLoopback()
}

// memberTLS returns the source of the TLS configuration for the members, or nil for plain text. Unless the certificate is
// lent, it leaves out one that appears after [Config.validateAccess] has looked.
func (c *GRPCConfig) memberTLS() func() (*tls.Config, error) {
	if c.MemberTLS == nil || c.LendCertificate {
		return c.MemberTLS
	}
	return func() (*tls.Config, error) {
		config, err := c.MemberTLS()
		if err != nil {
			return nil, err
		}
		config = config.Clone()
		config.Certificates = nil
		config.GetClientCertificate = nil
		return config, nil
	}
}

// memberCredentials returns the credentials for the gateway's gRPC connections. Nothing shows whether [Config.Credentials]
// has a client certificate, so it carries the calls of clients only if that may be lent.
func (c Config) memberCredentials() credentials.TransportCredentials {
	mayUseGiven := c.Relay || c.GRPC.LendCertificate
	if mayUseGiven && isSecure(c.Credentials) {
		return c.Credentials
	}
	if c.GRPC.MemberTLS == nil {
		return insecure.NewCredentials()
	}
	return &tlsCredentials{credentials.NewTLS(nil), c.GRPC.memberTLS()}
}

// tlsCredentials asks for its configuration before each handshake.
type tlsCredentials struct {
	credentials.TransportCredentials
	config func() (*tls.Config, error)
}

// ClientHandshake implements credentials.TransportCredentials.
func (t *tlsCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	config, err := t.config()
	if err != nil {
		return nil, nil, err
	}
	return credentials.NewTLS(config).ClientHandshake(ctx, authority, conn)
}

// Clone implements credentials.TransportCredentials.
func (t *tlsCredentials) Clone() credentials.TransportCredentials { return t }
