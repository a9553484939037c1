package connect

// An open connection outlives its certificates, and the last good files hide a failed renewal. Both therefore do no harm
// until the next restart of a member or of this process, and have to be found before that.

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
)

// longestNotice is how long before its expiry a certificate is warned of at most.
const longestNotice = 30 * 24 * time.Hour

// Sources are those that one gateway or shim uses.
type Sources []Source

// Inspect reads all files again. It returns a warning for each that is unusable, or whose certificate has to be renewed.
// A warning has the same text for as long as nothing changes.
func (all Sources) Inspect(now time.Time) (warnings []healthsvc.Warning) {
	for _, s := range all {
		for _, problem := range []error{s.ca.reload(), s.pair.reload(), s.crl.reload()} {
			if problem != nil {
				warnings = append(warnings, unusableFile(problem))
			}
		}
		for _, e := range s.expiries() {
			if e.isDue(now) {
				warnings = append(warnings, e.warning(now))
			}
		}
	}
	return warnings
}

func unusableFile(problem error) healthsvc.Warning {
	return healthsvc.Warning{
		Cause:  healthsvc.CauseCertificateFile,
		Detail: "a file for TLS is unusable, so its last good content stays in use: " + problem.Error(),
		Remedy: "complete the renewal or restore the file, because a restart would fail",
	}
}

// RefuseExpired fails if the certificate that s presents has expired. It reads no file. The rest of the chain does not count,
// because a peer may verify the certificate by another path.
func (s Source) RefuseExpired(now time.Time) error {
	pair := s.pair.lastGood()
	if pair == nil || !now.After(pair.chain[0].NotAfter) {
		return nil
	}
	return fmt.Errorf("%s %s: the certificate expired at %s, so no client can connect: renew it", s.side.certFlag, s.files.Cert, endOf(pair.chain[0]))
}

// expiry is the certificate that decides for how long a file works.
type expiry struct {
	flag, path  string
	consequence string
	certificate *x509.Certificate
}

// expiries reads no file. A chain needs all its certificates. A bundle of CAs needs only one, and often keeps a CA that has
// been replaced.
func (s Source) expiries() (all []expiry) {
	trusted := s.ca.lastGood()
	if trusted != nil {
		all = append(all, expiry{flag: s.side.caFlag, path: s.files.CA, consequence: s.side.consequence, certificate: slices.MaxFunc(trusted.certificates, compareEnds)})
	}
	pair := s.pair.lastGood()
	if pair != nil {
		all = append(all, expiry{flag: s.side.certFlag, path: s.files.Cert, consequence: s.side.consequence, certificate: slices.MinFunc(pair.chain, compareEnds)})
	}
	return all
}

func compareEnds(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

func endOf(certificate *x509.Certificate) string {
	return certificate.NotAfter.UTC().Format(time.RFC3339)
}

// isDue reports whether the renewal is late. Tools that issue short-lived certificates mostly renew them with a third or
// half of the lifetime left, so a quarter does not warn of those.
func (e expiry) isDue(now time.Time) bool {
	lifetime := e.certificate.NotAfter.Sub(e.certificate.NotBefore)
	return e.certificate.NotAfter.Sub(now) < min(lifetime/4, longestNotice)
}

func (e expiry) warning(now time.Time) healthsvc.Warning {
	state := "expires"
	if now.After(e.certificate.NotAfter) {
		state = "expired"
	}
	return healthsvc.Warning{
		Cause:  healthsvc.CauseCertificateExpiry,
		Detail: fmt.Sprintf("the certificate in %s %s %s at %s: from then on, %s", e.flag, e.path, state, endOf(e.certificate), e.consequence),
		Remedy: "renew it and replace the files, which needs no restart",
	}
}
