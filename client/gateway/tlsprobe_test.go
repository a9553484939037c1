package gateway

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/synctest"
)

func TestOnlyARequiredClientCertificateIsReported(t *testing.T) {
	server, client := newTLS(t)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for clients, want := range map[tls.ClientAuthType]bool{tls.NoClientCert: false, tls.VerifyClientCertIfGiven: false, tls.RequireAndVerifyClientCert: true} {
			synctest.Test(t, func(t *testing.T) {
				config := server.Clone()
				config.MaxVersion = version
				config.ClientAuth = clients
				ours, theirs := net.Pipe()
				defer ours.Close()
				go io.Copy(io.Discard, tls.Server(theirs, config))
				ctx, cancel := context.WithTimeout(t.Context(), tlsProbeInterval)
				defer cancel()
				if got := wantsCertificate(ctx, ours, client.ServerName, client); got != want {
					t.Errorf("%s with %v: got %t, want %t", tls.VersionName(version), clients, got, want)
				}
			})
		}
	}
}
