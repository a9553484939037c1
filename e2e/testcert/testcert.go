// Package testcert is for quorumwise's own tests, and issues their X.509 certificates. Call [Issue] without an issuer
// to create a certificate authority, and then with that authority for each client or server.
//
// The package is a building block, without a promise of compatibility. To test an application with TLS, use
// [github.com/quorumwise/quorumwise/e2e/partitiontest.WithTLS] instead, which creates the certificates for you.
package testcert

// This package imports nothing from this module, so that the tests of every package can use it.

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
	"math/big"
	"net"
	"os"
	"time"
)

// Request describes a certificate.
type Request struct {
	// Issuer signs the certificate. If it is nil, the certificate is self-signed and can issue others.
	Issuer *Pair
	// CommonName is the common name of the certificate's subject. It may be empty.
	CommonName string
	// Hosts lists the DNS names and IP addresses for which the certificate is valid. The default is none.
	Hosts []string
	// Usages lists the extended key usages. By default, the certificate is valid for both clients and servers.
	Usages []x509.ExtKeyUsage
	// Lifetime is the time from now until the certificate expires. The default is 30 days. A negative value gives a
	// certificate that has already expired.
	Lifetime time.Duration
}

// Pair is a certificate and its key.
type Pair struct {
	// Cert is the parsed certificate.
	Cert *x509.Certificate
	// Key is the certificate's private key.
	Key crypto.Signer
	// CertPEM is the PEM encoding of Cert.
	CertPEM []byte
	// KeyPEM is the PEM encoding of Key, in PKCS #8 form.
	KeyPEM []byte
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

// Revoke returns a certificate revocation list in DER, which the authority p has signed.
func (p *Pair) Revoke(certificates ...*x509.Certificate) ([]byte, error) {
	list := &x509.RevocationList{Number: big.NewInt(1)}
	for _, certificate := range certificates {
		entry := x509.RevocationListEntry{SerialNumber: certificate.SerialNumber, RevocationTime: time.Now()}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}
	return x509.CreateRevocationList(rand.Reader, list, p.Cert, p.Key)
}
