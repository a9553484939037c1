package connect

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"strings"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

// readPEM returns the text of a PEM file. Lines are trimmed, because encoding/pem silently skips
// a block that is indented.
func readPEM(path string) ([]byte, error) {
	data, err := textfile.ReadBytes(path)
	if err != nil {
		return nil, err
	}
	text := textfile.Decode(data)
	var trimmed []byte
	for line := range strings.Lines(text) {
		trimmed = append(append(trimmed, strings.TrimSpace(line)...), '\n')
	}
	switch block, _ := pem.Decode(trimmed); {
	case block != nil:
		return trimmed, nil
	case strings.TrimSpace(text) == "":
		return nil, fmt.Errorf("%s is empty: want a PEM file", path)
	case isDER(data):
		return nil, fmt.Errorf("%s is in DER format: convert it to PEM with 'openssl x509 -inform der', or 'openssl pkey -inform der' for a key", path)
	default:
		return nil, fmt.Errorf("%s is not a PEM file: want base64 text between a BEGIN line and an END line", path)
	}
}

func isDER(data []byte) bool {
	var value asn1.RawValue
	_, err := asn1.Unmarshal(data, &value)
	return err == nil && value.Class == asn1.ClassUniversal && value.Tag == asn1.TagSequence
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
		return nil, fmt.Errorf("%s contains no certificate: check that it is not the key file", path)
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
		return nil, fmt.Errorf("%s and %s are not a certificate and its unencrypted key: %w", certPath, keyPath, err)
	}
	return &pair, nil
}
