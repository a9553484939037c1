package command

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/client/pkg/v3/tlsutil"

	"github.com/quorumwise/quorumwise/client/gateway"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// tlsPolicyFlags restrict the gateway's TLS clients. They have the names and values of grpc-proxy's flags.
type tlsPolicyFlags struct {
	crlFile                string
	minVersion, maxVersion string
	cipherSuites           []string
}

var tlsPolicyFlagNames = []string{"client-crl-file", "tls-min-version", "tls-max-version", "listen-cipher-suites"}

func (p *tlsPolicyFlags) register(f *pflag.FlagSet) {
	f.StringVar(&p.crlFile, "client-crl-file", "", "with --trusted-ca-file, refuse new connections of the clients that this certificate revocation list `file` names, in DER or PEM")
	f.StringVar(&p.minVersion, "tls-min-version", string(tlsutil.TLSVersion12), "with --cert-file, the lowest `version` that clients may use: TLS1.2 or TLS1.3")
	f.StringVar(&p.maxVersion, "tls-max-version", "", "with --cert-file, the highest `version` that clients may use (default: the latest)")
	f.StringSliceVar(&p.cipherSuites, "listen-cipher-suites", nil, "with --cert-file, comma-separated `names` of the cipher suites that clients may use with TLS 1.2; those of TLS 1.3 are fixed (default: Go's)")
}

// restrictions returns nil for the defaults, which hold for plain text too.
func (p *tlsPolicyFlags) restrictions() (*tls.Config, error) {
	lowest, err := parseTLSVersion("--tls-min-version", p.minVersion)
	if err != nil {
		return nil, err
	}
	highest, err := parseTLSVersion("--tls-max-version", p.maxVersion)
	if err != nil {
		return nil, err
	}
	suites, err := tlsutil.GetCipherSuites(p.cipherSuites)
	if err != nil {
		return nil, fmt.Errorf("--listen-cipher-suites: %w: want names from Go's crypto/tls, such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", err)
	}
	switch {
	case highest != 0 && lowest > highest:
		return nil, fmt.Errorf("--tls-min-version %s is above --tls-max-version %s: change one of them", p.minVersion, p.maxVersion)
	case lowest == tls.VersionTLS13 && len(suites) > 0:
		return nil, errors.New("--listen-cipher-suites has no effect with --tls-min-version TLS1.3, whose cipher suites are fixed: remove one of them")
	case len(suites) > 0:
		return &tls.Config{MinVersion: lowest, MaxVersion: highest, CipherSuites: suites}, nil
	case lowest > tls.VersionTLS12 || highest != 0:
		return &tls.Config{MinVersion: lowest, MaxVersion: highest}, nil
	}
	return nil, nil
}

// parseTLSVersion returns zero for an empty text.
func parseTLSVersion(flag, text string) (uint16, error) {
	version, err := tlsutil.GetTLSVersion(text)
	if err != nil {
		return 0, fmt.Errorf("%s %s: want TLS1.2 or TLS1.3", flag, text)
	}
	return version, nil
}

// gatewaySources has the files for the connections to the members, and those for the clients.
type gatewaySources struct{ member, server connect.Source }

func (s gatewaySources) all() connect.Sources { return connect.Sources{s.member, s.server} }

// inspector returns nil if there are no files.
func (s gatewaySources) inspector() func(context.Context) gateway.CertificateReport {
	if !s.member.HasFiles() && !s.server.HasFiles() {
		return nil
	}
	return s.inspect
}

func (s gatewaySources) inspect(ctx context.Context) (report gateway.CertificateReport) {
	now := time.Now()
	warnings, _ := s.all().Inspect(ctx, now) // It fails only when the gateway stops.
	for _, w := range warnings {
		report.Warnings = append(report.Warnings, prober.Warning{Cause: prober.Cause(w.Cause), Detail: w.Detail, Remedy: w.Remedy})
	}
	report.Err = s.server.RefuseExpired(now)
	return report
}
