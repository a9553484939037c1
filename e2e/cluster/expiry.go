package cluster

import (
	"errors"
	"time"

	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// ExpiringCerts is like [Cluster.Certs], but issues a certificate that expires after the lifetime.
// It can expire up to a second earlier, because certificates count in whole seconds.
func (c *Cluster) ExpiringCerts(lifetime time.Duration) (Certs, error) {
	return c.IssueExpiringCert(defaultCommonName, lifetime)
}

// IssueExpiringCert is like [Cluster.ExpiringCerts], with the common name of [Cluster.IssueCert].
func (c *Cluster) IssueExpiringCert(commonName string, lifetime time.Duration) (Certs, error) {
	if c.ca == nil {
		return Certs{}, errors.New("the cluster has no certificate authority: set Config.TLS")
	}
	return c.ca.write(testcert.Request{CommonName: commonName, Lifetime: lifetime})
}
