// Package testcert issues certificates for tests. It imports nothing from this module, so that every package can use it.
package testcert

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"time"
)

// Request describes a certificate.
type Request struct {
	Issuer     *Pair // If it is nil, the certificate is self-signed and can issue others.
	CommonName string
	Hosts      []string           // DNS names or IP addresses
	Usages     []x509.ExtKeyUsage // Without any, it is valid for clients and servers.
	Lifetime   time.Duration      // The default is 30 days. With a negative one, it has expired.
}

// Pair is a certificate and its key.
type Pair struct {
	Cert            *x509.Certificate
	Key             crypto.Signer
	CertPEM, KeyPEM []byte
}

// Issue creates a key and its certificate.
func Issue(r Request) (*Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := r.template(time.Now())
	issuer := cmp.Or(r.Issuer, &Pair{Cert: template, Key: key})
	certDER, err := x509.CreateCertificate(rand.Reader, template, issuer.Cert, key.Public(), issuer.Key)
	if err != nil {
		return nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(certDER)
	return &Pair{
		Cert: cert, CertPEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}),
		Key: key, KeyPEM: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
	}, err
}

func (r Request) template(now time.Time) *x509.Certificate {
	t := &x509.Certificate{
		Subject:   pkix.Name{CommonName: r.CommonName},
		NotBefore: now.Add(min(r.Lifetime, 0) - time.Hour), NotAfter: now.Add(cmp.Or(r.Lifetime, 30*24*time.Hour)),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: r.Usages, BasicConstraintsValid: true,
	}
	if r.Issuer == nil {
		t.IsCA, t.KeyUsage = true, t.KeyUsage|x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, host)
		}
	}
	return t
}

// Write saves the pair as PEM files.
func (p *Pair) Write(certFile, keyFile string) error {
	return errors.Join(os.WriteFile(certFile, p.CertPEM, 0o600), os.WriteFile(keyFile, p.KeyPEM, 0o600))
}
