package etcdconfig

import (
	"crypto/tls"
	"fmt"
	"reflect"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"
)

// Restrictions returns what etcd demands of TLS clients besides a trusted CA and its CRL, or nil if
// there is nothing. Names matter only to a server that asks for client certificates.
//
// The restrictions have these names as etcd's flags and in its YAML:
//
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
	}
	if asksForCertificates && !reflect.ValueOf(rules).IsZero() {
		cfg.VerifyConnection = rules.verify // This hook also runs for resumed sessions.
	}
	if reflect.ValueOf(cfg).Elem().IsZero() {
		return nil, nil
	}
	return cfg, nil
}

// certificateRules are etcd's checks of a verified client certificate. Those in its transport
// package come with a stricter reader of key files than the shim's.
type certificateRules struct {
	commonNames, hostnames nameList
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
	return nil
}
