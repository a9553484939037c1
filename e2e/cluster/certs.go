package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// Certs holds the paths of the PEM files that a client or server needs for mutual TLS.
type Certs struct {
	// CA is the path of the certificate authority's certificate.
	CA string
	// Cert is the path of the client's or server's own certificate.
	Cert string
	// Key is the path of the private key of Cert.
	Key string
}

// Config loads the files and returns a TLS configuration for a client.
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

// defaultCommonName is that of [Cluster.Certs].
const defaultCommonName = "client"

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
	if c.certs, err = c.IssueCert(defaultCommonName); err != nil {
		return err
	}
	c.tls, err = c.certs.Config()
	return err
}

// authority is the certificate authority of one cluster. Its key is never written to disk.
type authority struct {
	file string
	pair *testcert.Pair
}

func newAuthority(dir string) (*authority, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	pair, err := testcert.Issue(testcert.Request{CommonName: "quorumwise test CA"})
	if err != nil {
		return nil, err
	}
	a := &authority{file: filepath.Join(dir, "ca.pem"), pair: pair}
	return a, os.WriteFile(a.file, pair.CertPEM, 0o600)
}

// issue writes a certificate for clients and servers. Hosts are DNS names or IP addresses.
func (a *authority) issue(commonName string, hosts []string) (Certs, error) {
	return a.write(testcert.Request{CommonName: commonName, Hosts: hosts})
}

func (a *authority) write(r testcert.Request) (Certs, error) {
	r.Issuer, r.Usages = a.pair, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	pair, err := testcert.Issue(r)
	if err != nil {
		return Certs{}, err
	}
	dir, err := os.MkdirTemp(filepath.Dir(a.file), "")
	if err != nil {
		return Certs{}, err
	}
	files := Certs{CA: a.file, Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	return files, pair.Write(files.Cert, files.Key)
}
