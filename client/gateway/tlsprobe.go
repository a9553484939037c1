package gateway

// Members that need TLS or a client certificate close the gateway's connections, and so does a proxy whose members are down.
// The errors of gRPC do not tell those apart. So a gateway that has never connected tries a TLS handshake of its own.

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

const causeMemberTLS prober.Cause = "member_tls"

// tlsProbeInterval separates the probes, and is the timeout of each. It lets the first one end before the warning
// checks_fail, which cannot name the remedy.
const tlsProbeInterval = 2 * time.Second

func membersNeedTLS(address string) *prober.Warning {
	return &prober.Warning{
		Cause:  causeMemberTLS,
		Detail: "the member at " + address + " speaks TLS, but the gateway connects in plain text, so it can serve no client",
		Remedy: "write https:// in --endpoints and give --cacert, --cert-file and --key-file, or give --grpc=false to pass the clients' TLS through",
	}
}

func membersNeedCertificate(address string) *prober.Warning {
	return &prober.Warning{
		Cause:  causeMemberTLS,
		Detail: "the member at " + address + " wants a client certificate, but the gateway has none, so it can serve no client",
		Remedy: "give --cert and --key, with --grpc=false so that clients keep their own certificates, or with --grpc --lend-certificate",
	}
}

// explainMissingConnection looks for a warning until it has found one, the channel has reached a member, or ctx ends.
func (m *grpcMode) explainMissingConnection(ctx context.Context) {
	if m.config.GRPC.LendCertificate {
		return // The gateway has both, and gRPC's errors say why a certificate is refused.
	}
	for m.tlsMismatch.Load() == nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(tlsProbeInterval):
		}
		if m.noteConnection() {
			return
		}
		var probes sync.WaitGroup
		for _, address := range m.parts.relay.Endpoints() {
			probes.Go(func() { m.tlsMismatch.CompareAndSwap(nil, m.probeTLS(ctx, address)) })
		}
		probes.Wait()
	}
}

// probeTLS returns nil unless the handshake shows what the gateway lacks. It sends no request and no certificate.
func (m *grpcMode) probeTLS(ctx context.Context, address string) *prober.Warning {
	ctx, cancel := context.WithTimeout(ctx, tlsProbeInterval)
	defer cancel()
	conn, err := m.parts.relay.Dial(ctx, address)
	if err != nil {
		return nil
	}
	defer conn.Close()
	serverName := m.parts.relay.ServerName(address)
	if m.config.GRPC.MemberTLS == nil {
		if speaksTLS(ctx, conn, serverName) {
			return membersNeedTLS(address)
		}
		return nil
	}
	if config, err := m.config.GRPC.MemberTLS(); err == nil && wantsCertificate(ctx, conn, serverName, config) {
		return membersNeedCertificate(address)
	}
	return nil
}

// speaksTLS reports whether a server presents a certificate, which need not be trusted.
func speaksTLS(ctx context.Context, conn net.Conn, serverName string) bool {
	err := tls.Client(conn, &tls.Config{ServerName: serverName}).HandshakeContext(ctx)
	return err == nil || errors.As(err, new(*tls.CertificateVerificationError))
}

// wantsCertificate reports whether a server that config trusts asks for a client certificate, and refuses to go on without
// one. A proxy can ask for one that is optional.
func wantsCertificate(ctx context.Context, conn net.Conn, serverName string, config *tls.Config) bool {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	wasAsked := false
	config = config.Clone()
	config.ServerName = serverName
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		wasAsked = true
		return &tls.Certificate{}, nil
	}
	_, err := tls.Client(conn, config).Read(make([]byte, 1)) // In TLS 1.3, the refusal follows the handshake.
	alert, isAlert := errors.AsType[*net.OpError](err)
	return wasAsked && isAlert && alert.Op == "remote error"
}
