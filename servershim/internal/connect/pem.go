package connect

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

// ReadCertificates returns the certificates in a PEM file. It is an error if there is none.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if !strings.HasSuffix(block.Type, "CERTIFICATE") {
			continue // The file may hold the key as well.
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: certificate %d: %w", path, len(certificates)+1, err)
		}
		certificates = append(certificates, certificate)
	}
	if len(certificates) == 0 {
		return nil, fmt.Errorf("%s contains no certificate: want PEM, with BEGIN CERTIFICATE and END CERTIFICATE lines that are not indented", path)
	}
	return certificates, nil
}

// ReadPool returns the certificates in a PEM file as a pool. For an empty path it returns nil,
// which stands for the system's CAs.
func ReadPool(path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	certificates, err := ReadCertificates(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, certificate := range certificates {
		pool.AddCert(certificate)
	}
	return pool, nil
}

func readKeyPair(certPath, keyPath string) (*tls.Certificate, error) {
	certificate, err := textfile.Read(certPath)
	if err != nil {
		return nil, err
	}
	key, err := textfile.Read(keyPath)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair([]byte(certificate), []byte(key))
	if err != nil {
		return nil, fmt.Errorf("%s and %s are not a certificate and its unencrypted key, in PEM that is not indented: %w", certPath, keyPath, err)
	}
	return &pair, nil
}
