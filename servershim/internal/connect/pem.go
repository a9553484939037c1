package connect

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

var (
	indentedBlock = regexp.MustCompile(`(?m)^[ \t]+-----BEGIN`)
	blockStart    = regexp.MustCompile(`(?m)^-----BEGIN`)
)

// pemText refuses an indented block, which encoding/pem would silently leave out of a bundle or a chain.
func pemText(file textfile.File) ([]byte, error) {
	text, err := file.Text()
	if indentedBlock.MatchString(text) {
		return nil, fmt.Errorf("%s has an indented PEM block: remove the white space before its lines", file.Path)
	}
	return []byte(text), err
}

// pemBlocks returns the blocks whose type has the suffix, because a file may hold both a certificate and its key. It refuses
// an incomplete block, so that a bundle or chain that is half written does not replace the last good one.
func pemBlocks(file textfile.File, typeSuffix string) (blocks []*pem.Block, _ error) {
	text, err := pemText(file)
	if err != nil {
		return nil, err
	}
	undecoded := len(blockStart.FindAllIndex(text, -1))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		undecoded--
		if strings.HasSuffix(block.Type, typeSuffix) {
			blocks = append(blocks, block)
		}
	}
	if undecoded > 0 {
		return nil, fmt.Errorf("%s has an incomplete or damaged PEM block: copy the whole file again", file.Path)
	}
	return blocks, nil
}

// ReadCertificates returns the certificates in a PEM file. It is an error if there is none.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	file, err := textfile.Load(path, textfile.MaxSize)
	if err != nil {
		return nil, err
	}
	return parseCertificates(file)
}

func parseCertificates(file textfile.File) ([]*x509.Certificate, error) {
	blocks, err := pemBlocks(file, "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	for i, block := range blocks {
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: certificate %d: %w", file.Path, i+1, err)
		}
		certificates = append(certificates, certificate)
	}
	if len(certificates) == 0 {
		return nil, fmt.Errorf("%s contains no certificate: want PEM, with the lines BEGIN CERTIFICATE and END CERTIFICATE", file.Path)
	}
	return certificates, nil
}

// ReadPool returns the certificates in a PEM file as a pool. For an empty path it returns nil,
// which stands for the system's CAs.
func ReadPool(path string) (*x509.CertPool, error) {
	trusted, err := caFormat.at(path).current()
	return trusted.certPool(), err
}

// authorities are the CAs in one file.
type authorities struct {
	pool  *x509.CertPool
	first *x509.Certificate // See [firstToExpire].
}

var caFormat = format[authorities]{parse: parseAuthorities, maxSize: textfile.MaxSize}

func parseAuthorities(files []textfile.File) (*authorities, error) {
	certificates, err := parseCertificates(files[0])
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, certificate := range certificates {
		pool.AddCert(certificate)
	}
	return &authorities{pool: pool, first: firstToExpire(certificates, time.Now())}, nil
}

// certPool returns nil for nil, which stands for the system's CAs.
func (a *authorities) certPool() *x509.CertPool {
	if a == nil {
		return nil
	}
	return a.pool
}

// keyPair is a certificate with its key.
type keyPair struct {
	tls.Certificate
	chain []*x509.Certificate // The leaf comes first.
}

var keyPairFormat = format[keyPair]{parse: parseKeyPair, maxSize: textfile.MaxSize}

// parseKeyPair takes the file of the certificate, and that of the key.
func parseKeyPair(files []textfile.File) (*keyPair, error) {
	certificate := files[0]
	key := files[1]
	chain, err := parseCertificates(certificate)
	if err != nil {
		return nil, err
	}
	certificatePEM, certificateErr := pemText(certificate)
	keyPEM, keyErr := pemText(key)
	err = cmp.Or(certificateErr, keyErr)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(certificatePEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("%s and %s are not a certificate and its unencrypted key in PEM: %w", certificate.Path, key.Path, err)
	}
	return &keyPair{Certificate: pair, chain: chain}, nil
}
