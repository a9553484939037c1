package cluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Certs names the PEM files of one party to mutual TLS.
type Certs struct{ CA, Cert, Key string }

// Config loads the files for a client.
func (c Certs) Config() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(c.Cert, c.Key)
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(c.CA)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s contains no PEM certificate", c.CA)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots}, nil
}

// serverFlags make etcd or a shim require a client certificate.
func (c Certs) serverFlags() []string {
	return []string{"--cert-file", c.Cert, "--key-file", c.Key, "--trusted-ca-file", c.CA}
}

// Certs returns the default client certificate, whose common name is not an etcd user.
// It is zero without [Config.TLS].
func (c *Cluster) Certs() Certs { return c.certs }

// IssueCert returns a new client certificate. With authentication, etcd treats the common name
// as the user of calls that carry no token.
func (c *Cluster) IssueCert(commonName string) (Certs, error) {
	if c.ca == nil {
		return Certs{}, errors.New("the cluster has no certificate authority: set Config.TLS")
	}
	return c.ca.issue(commonName, nil)
}

func (c *Cluster) setUpTLS() (err error) {
	if c.ca, err = newAuthority(filepath.Join(c.cfg.Dir, "certs")); err != nil {
		return err
	}
	if c.certs, err = c.IssueCert("client"); err != nil {
		return err
	}
	c.tls, err = c.certs.Config()
	return err
}

// authority is the certificate authority of one cluster. Its key is never written to disk.
type authority struct {
	file string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(dir string) (*authority, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := certTemplate("quorumwise test CA")
	template.IsCA, template.KeyUsage = true, x509.KeyUsageCertSign
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	a := &authority{file: filepath.Join(dir, "ca.pem"), key: key}
	if a.cert, err = x509.ParseCertificate(der); err != nil {
		return nil, err
	}
	return a, writePEM(a.file, "CERTIFICATE", der)
}

// issue writes a certificate for clients and servers. Hosts are DNS names or IP addresses.
func (a *authority) issue(commonName string, hosts []string) (Certs, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Certs{}, err
	}
	template := certTemplate(commonName)
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		return Certs{}, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Certs{}, err
	}
	dir, err := os.MkdirTemp(filepath.Dir(a.file), "")
	if err != nil {
		return Certs{}, err
	}
	files := Certs{CA: a.file, Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	return files, errors.Join(writePEM(files.Cert, "CERTIFICATE", certDER), writePEM(files.Key, "PRIVATE KEY", keyDER))
}

func certTemplate(commonName string) *x509.Certificate {
	return &x509.Certificate{
		Subject:               pkix.Name{CommonName: commonName},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().AddDate(0, 1, 0),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
	}
}

func writePEM(file, kind string, der []byte) error {
	return os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
}
