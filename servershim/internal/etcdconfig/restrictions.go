package etcdconfig

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"
)

// Restrictions returns what etcd demands of TLS clients besides a trusted CA, or nil if there is
// nothing. Names and the CRL matter only to a server that asks for client certificates.
//
// The restrictions have these names as etcd's flags and in its YAML:
//
//	revoked certificates  --client-crl-file               ClientTLSInfo: {CRLFile: PATH}
//	host names            --client-cert-allowed-hostname  allowed-hostname in client-transport-security
//	common names          no flag                         allowed-cn in client-transport-security
//	cipher suites         --cipher-suites                 cipher-suites
//	TLS versions          --tls-min-version               tls-min-version
//	                      --tls-max-version               tls-max-version
//
// Without them, a client that etcd rejects could drain the member.
func (c Config) Restrictions(asksForCertificates bool) (*tls.Config, error) {
	suites, err := tlsutil.GetCipherSuites(c.CipherSuites)
	if err != nil {
		return nil, fmt.Errorf("cipher-suites: %w: want a name from Go's crypto/tls", err)
	}
	cfg := &tls.Config{CipherSuites: slices.Concat(suites, c.ClientTLSInfo.CipherSuites)}
	if cfg.MinVersion, err = tlsutil.GetTLSVersion(c.TLSMinVersion); err != nil {
		return nil, fmt.Errorf("tls-min-version: %w", err)
	}
	if cfg.MaxVersion, err = tlsutil.GetTLSVersion(c.TLSMaxVersion); err != nil {
		return nil, fmt.Errorf("tls-max-version: %w", err)
	}
	rules := certificateRules{
		commonNames: c.Security.AllowedCNs.with(c.ClientTLSInfo.AllowedCN),
		hostnames:   c.Security.AllowedHostnames.with(c.ClientTLSInfo.AllowedHostname),
		crlFile:     c.ClientTLSInfo.CRLFile,
	}
	if asksForCertificates && !reflect.ValueOf(rules).IsZero() {
		if _, err := rules.revoked(); err != nil {
			return nil, fmt.Errorf("client-crl-file %s: %w: want a CRL in DER or PEM that the shim can read", rules.crlFile, err)
		}
		cfg.VerifyConnection = rules.verify // This hook also runs for resumed sessions.
	}
	if reflect.ValueOf(cfg).Elem().IsZero() {
		return nil, nil
	}
	return cfg, nil
}

// certificateRules are etcd's checks of a verified client certificate. Those in its transport
// package reject the PEM and version 1 CRLs that older members use, and come with a stricter
// reader of key files than the shim's.
type certificateRules struct {
	commonNames, hostnames nameList
	crlFile                string
}

// verify needs a connection on which a client certificate is required.
func (r certificateRules) verify(state tls.ConnectionState) error {
	leaf := state.PeerCertificates[0]
	if len(r.commonNames) > 0 && !slices.Contains(r.commonNames, leaf.Subject.CommonName) {
		return fmt.Errorf("certificate %q has none of the common names %q", leaf.Subject, r.commonNames)
	}
	if len(r.hostnames) > 0 && !slices.ContainsFunc(r.hostnames, func(host string) bool { return leaf.VerifyHostname(host) == nil }) {
		return fmt.Errorf("certificate %q is valid for none of the hosts %q", leaf.Subject, r.hostnames)
	}
	revoked, err := r.revoked()
	for _, entry := range revoked {
		for _, certificate := range state.PeerCertificates {
			if certificate.SerialNumber.CmpAbs(entry.SerialNumber) == 0 {
				return fmt.Errorf("certificate %q is revoked by %s", certificate.Subject, r.crlFile)
			}
		}
	}
	return err
}

// revoked reads the CRL as it is now. Like etcd, it checks neither its signature nor its dates.
func (r certificateRules) revoked() ([]pkix.RevokedCertificate, error) {
	if r.crlFile == "" {
		return nil, nil
	}
	data, err := os.ReadFile(r.crlFile)
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 Its replacement rejects the PEM and version 1 CRLs that etcd 3.4 accepts.
	list, err := x509.ParseCRL(data)
	if err != nil {
		return nil, errors.New("it is not a CRL")
	}
	return list.TBSCertList.RevokedCertificates, nil
}
