package connect

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"strings"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

var indentedBlock = regexp.MustCompile(`(?m)^[ \t]+-----BEGIN`)

// readPEM refuses an indented block, which encoding/pem would silently leave out of a bundle or a chain.
func readPEM(path string) ([]byte, error) {
	text, err := textfile.Read(path)
	if indentedBlock.MatchString(text) {
		return nil, fmt.Errorf("%s has an indented PEM block: remove the white space before its lines", path)
	}
	return []byte(text), err
}

// ReadCertificates returns the certificates in a PEM file. It is an error if there is none.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	text, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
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
		return nil, fmt.Errorf("%s contains no certificate: want PEM, with the lines BEGIN CERTIFICATE and END CERTIFICATE", path)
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
	certificate, err := readPEM(certPath)
	if err != nil {
		return nil, err
	}
	key, err := readPEM(keyPath)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, fmt.Errorf("%s and %s are not a certificate and its unencrypted key in PEM: %w", certPath, keyPath, err)
	}
	return &pair, nil
}
