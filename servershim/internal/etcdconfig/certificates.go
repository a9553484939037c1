package etcdconfig

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// ServesTLS reports whether clients reach the member over TLS. If the file does not say where it
// listens, as when a unit file passes that flag, a certificate is taken to mean that they do.
func (c Config) ServesTLS() bool {
	listeners, err := parseListeners("listen-client-urls", c.ListenClientURLs)
	if err != nil {
		return c.Security.CertFile != ""
	}
	return usesTLS(c.publicListener(listeners))
}

// ServerFiles completes the files that the user has given, so that the shim serves TLS exactly if
// etcd does, and admits the same clients.
func (c Config) ServerFiles(given connect.Files) (connect.Files, error) {
	if !c.ServesTLS() {
		return given, nil // etcd ignores its certificates too.
	}
	if given.Cert == "" {
		given.Cert, given.Key = c.Security.CertFile, cmp.Or(given.Key, c.Security.KeyFile)
	}
	given.CA = cmp.Or(given.CA, c.Security.TrustedCAFile)
	if given.CA == "" && c.requiresClientCertificate() {
		return given, errors.New("client-cert-auth is set without trusted-ca-file: give --trusted-ca-file")
	}
	return given, nil
}

// ClientFiles completes the files that the user has given for a TLS connection to the member.
func (c Config) ClientFiles(given connect.Files) (files connect.Files, err error) {
	if given.CA == "" {
		if given.CA, err = c.trustAnchor(); err != nil {
			return given, err
		}
	}
	if given.Cert != "" || !c.requiresClientCertificate() {
		return given, nil
	}
	given.Cert = cmp.Or(c.Security.ClientCertFile, c.Security.CertFile)
	given.Key = cmp.Or(given.Key, c.Security.ClientKeyFile, c.Security.KeyFile)
	chain, err := connect.ReadCertificates(given.Cert)
	if err != nil {
		return given, fmt.Errorf("cert-file: %w", err)
	}
	if !allowsClientAuth(chain[0]) {
		return given, fmt.Errorf("etcd requires a client certificate, and %s is valid only for servers: give --cert and --key", given.Cert)
	}
	return given, nil
}

func (c Config) requiresClientCertificate() bool {
	required, _ := strconv.ParseBool(c.Security.ClientCertAuth)
	return required || c.Security.TrustedCAFile != ""
}

func allowsClientAuth(certificate *x509.Certificate) bool {
	usages := certificate.ExtKeyUsage
	return len(usages) == 0 || slices.Contains(usages, x509.ExtKeyUsageClientAuth) || slices.Contains(usages, x509.ExtKeyUsageAny)
}

// trustAnchor returns the file that verifies the member's certificate. etcd's configuration names
// only the CA of its clients. If neither that nor a CA of the system is the issuer, the
// certificate itself is trusted.
func (c Config) trustAnchor() (string, error) {
	if c.Security.CertFile == "" {
		return "", errors.New("etcd serves TLS without a cert-file, as with auto-tls: give --cacert")
	}
	chain, err := connect.ReadCertificates(c.Security.CertFile)
	if err != nil {
		return "", fmt.Errorf("cert-file: %w", err)
	}
	intermediates := x509.NewCertPool()
	for _, certificate := range chain[1:] {
		intermediates.AddCert(certificate)
	}
	const systemCAs = ""
	for _, file := range []string{c.Security.TrustedCAFile, systemCAs} {
		roots, err := connect.ReadPool(file)
		if err != nil {
			return "", fmt.Errorf("trusted-ca-file: %w", err)
		}
		if _, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err == nil {
			return file, nil
		}
	}
	return c.Security.CertFile, nil
}
