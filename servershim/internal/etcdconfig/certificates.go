package etcdconfig

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorumwise/quorumwise/servershim/internal/connect"
	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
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
	var pairErr, caErr error
	if given.CA == "" && c.requiresClientCertificate() {
		given.CA = c.Security.TrustedCAFile
		caErr = checkFile("trusted-ca-file", given.CA)
	}
	if given.Cert == "" {
		given.Cert, given.Key = c.Security.CertFile, cmp.Or(given.Key, c.Security.KeyFile)
		pairErr = cmp.Or(checkFile("cert-file", given.Cert), checkFile("key-file", given.Key))
	}
	if given == (connect.Files{}) && caErr == nil {
		return given, ErrPlainText
	}
	return given, errors.Join(withRemedy(pairErr, "--cert-file and --key-file"), withRemedy(caErr, "--trusted-ca-file"))
}

// ErrPlainText means that etcd admits every client over TLS, but names no certificate for the shim.
var ErrPlainText = errors.New("for the shim to serve TLS too, give --cert-file and --key-file")

// ClientFiles completes the files that the user has given for a TLS connection to the member.
//
// If etcd requires client certificates, the shim presents client-cert-file and client-key-file, or else cert-file and
// key-file. A certificate that is valid only for servers is an error.
func (c Config) ClientFiles(given connect.Files) (connect.Files, error) {
	var pairErr, caErr error
	if given.CA == "" {
		given.CA, caErr = c.trustAnchor()
	}
	if given.Cert == "" && c.requiresClientCertificate() {
		given.Cert = cmp.Or(c.Security.ClientCertFile, c.Security.CertFile)
		given.Key = cmp.Or(given.Key, c.Security.ClientKeyFile, c.Security.KeyFile)
		pairErr = cmp.Or(checkFile("cert-file", given.Cert), checkClientUsage(given.Cert), checkFile("key-file", given.Key))
	}
	return given, errors.Join(withRemedy(caErr, "--cacert"), withRemedy(pairErr, "--cert and --key"))
}

func withRemedy(err error, flags string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: give %s", err, flags)
}

func checkFile(setting, path string) error {
	if path == "" {
		return fmt.Errorf("%s is not set", setting)
	}
	if _, err := textfile.Read(path); err != nil {
		return fmt.Errorf("%s: %w", setting, err)
	}
	return nil
}

func checkClientUsage(path string) error {
	chain, err := connect.ReadCertificates(path)
	if err == nil && !allowsClientAuth(chain[0]) {
		return fmt.Errorf("etcd requires a client certificate, and %s is valid only for servers", path)
	}
	return err
}

// requiresClientCertificate takes a value that it cannot read, such as an unresolved reference, as true.
func (c Config) requiresClientCertificate() bool {
	required, err := strconv.ParseBool(cmp.Or(c.Security.ClientCertAuth, "false"))
	return required || err != nil || c.Security.TrustedCAFile != ""
}

func allowsClientAuth(certificate *x509.Certificate) bool {
	usages := certificate.ExtKeyUsage
	return len(usages) == 0 || slices.Contains(usages, x509.ExtKeyUsageClientAuth) || slices.Contains(usages, x509.ExtKeyUsageAny)
}

// trustAnchor returns the file that verifies the member's certificate. etcd's configuration names
// only the CA of its clients. If neither that nor a CA of the system is the issuer, the
// certificate itself is trusted.
// That verifies no other member's shim, so --move-slow-leader then needs the real CA as --cacert.
func (c Config) trustAnchor() (string, error) {
	if c.Security.CertFile == "" {
		return "", errors.New("etcd serves TLS without a cert-file, as with auto-tls")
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
