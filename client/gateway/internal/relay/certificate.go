package relay

import (
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

// causeMemberCertificate means that relayed clients cannot accept the certificate of a member.
const causeMemberCertificate prober.Cause = "member_certificate"

// certificate is what a member has presented in a TLS handshake.
type certificate struct {
	endpoint string
	leaf     *x509.Certificate // It is nil if the member has never presented one.
	verified bool              // The gateway's own TLS settings accept it.
}

// badCertificates says, by endpoint, why clients would reject the member's certificate.
type badCertificates map[string]string

// withLastKnown lets a member that has presented no certificate, as when it is down, keep the one from an earlier
// inspection. The verdict on one member depends on the certificates of the others.
func withLastKnown(fetched, earlier []certificate) []certificate {
	all := slices.Clone(fetched)
	for i, c := range all {
		if j := slices.IndexFunc(earlier, func(old certificate) bool { return old.endpoint == c.endpoint }); c.leaf == nil && j >= 0 {
			all[i] = earlier[j]
		}
	}
	return all
}

// judgeCertificates takes an entry for every member, and the hosts that clients dial.
func judgeCertificates(now time.Time, all []certificate, hosts []string) badCertificates {
	bad := badCertificates{}
	for _, c := range all {
		if defect := c.defect(now, all, hosts); defect != "" {
			bad[c.endpoint] = defect
		}
	}
	return bad
}

// defect returns "" for a good certificate. The gateway does not know what its clients verify, so a name or a CA
// counts only if most members have it. A name that only one has is usually its own, on a host that also has the gateway.
func (c certificate) defect(now time.Time, all []certificate, hosts []string) string {
	if c.leaf == nil {
		return ""
	}
	if now.Before(c.leaf.NotBefore) {
		return "is not valid before " + c.leaf.NotBefore.Format(time.RFC3339)
	}
	if now.After(c.leaf.NotAfter) {
		return "expired at " + c.leaf.NotAfter.Format(time.RFC3339)
	}
	for _, host := range hosts {
		namesHost := func(other certificate) bool { return other.leaf.VerifyHostname(host) == nil }
		if !namesHost(c) && holdsForMost(all, namesHost) {
			return fmt.Sprintf("lacks the name %q, which clients dial", host)
		}
	}
	if !c.verified && holdsForMost(all, func(other certificate) bool { return other.verified }) {
		return "is not signed by a trusted CA, or lacks the member's own name"
	}
	return ""
}

// holdsForMost assumes that a certificate which was never seen is like those for which the condition holds, if there are any.
func holdsForMost(all []certificate, holds func(certificate) bool) bool {
	seen := slices.DeleteFunc(slices.Clone(all), func(c certificate) bool { return c.leaf == nil })
	failing := slices.DeleteFunc(slices.Clone(seen), holds)
	return len(failing) < len(seen) && 2*len(failing) < len(all)
}

// warnings returns one for all members, or none.
func (b badCertificates) warnings() []prober.Warning {
	if len(b) == 0 {
		return nil
	}
	var defects []string
	for _, endpoint := range slices.Sorted(maps.Keys(b)) {
		defects = append(defects, fmt.Sprintf("the certificate of the member at %s %s", endpoint, b[endpoint]))
	}
	return []prober.Warning{{
		Cause:  causeMemberCertificate,
		Detail: strings.Join(defects, ", and "),
		Remedy: "issue a new certificate with every name that clients dial; until then, new connections prefer the other members",
	}}
}
