package connect

// An open connection outlives its certificates, and the last good files hide a failed renewal. Both therefore do no harm
// until the next restart of a member or of this process, and have to be found before that.

import (
	"context"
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
//
// It fails only if ctx ends first. A read on a disk that hangs cannot be interrupted, and must not keep the process from stopping.
func (all Sources) Inspect(ctx context.Context, now time.Time) ([]healthsvc.Warning, error) {
	result := make(chan []healthsvc.Warning, 1)
	go func() { result <- all.inspect(now) }()
	select {
	case warnings := <-result:
		return warnings, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (all Sources) inspect(now time.Time) (warnings []healthsvc.Warning) {
	for _, s := range all {
		warnings = slices.Concat(warnings,
			unusableFile(s.ca.reload(), "the last good CAs stay in use"),
			unusableFile(s.pair.reload(), "the last good certificate stays in use"),
			unusableFile(s.crl.reload(), "the last good CRL stays in use, and later revocations do not apply"))
		for _, e := range s.expiries() {
			if e.isDue(now) {
				warnings = append(warnings, e.warning(now))
			}
		}
	}
	return warnings
}

// unusableFile returns no warning for a nil problem.
func unusableFile(problem error, consequence string) []healthsvc.Warning {
	if problem == nil {
		return nil
	}
	return []healthsvc.Warning{{
		Cause:  healthsvc.CauseCertificateFile,
		Detail: fmt.Sprintf("a file is unusable, so %s: %v", consequence, problem),
		Remedy: "complete the renewal or restore the file, because a restart would fail",
	}}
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

// expiries reads no file.
func (s Source) expiries() (all []expiry) {
	trusted := s.ca.lastGood()
	if trusted != nil {
		all = append(all, expiry{flag: s.side.caFlag, path: s.files.CA, consequence: s.side.consequence, certificate: trusted.first})
	}
	pair := s.pair.lastGood()
	if pair != nil {
		all = append(all, expiry{flag: s.side.certFlag, path: s.files.Cert, consequence: s.side.consequence, certificate: slices.MinFunc(pair.chain, compareEnds)})
	}
	return all
}

// firstToExpire returns the CA of a bundle that expires next, because any of them may be in use. It passes over those that have
// expired before the bundle was read, unless all have. Bundles often keep such CAs.
func firstToExpire(bundle []*x509.Certificate, now time.Time) *x509.Certificate {
	valid := slices.DeleteFunc(slices.Clone(bundle), func(c *x509.Certificate) bool { return now.After(c.NotAfter) })
	if len(valid) == 0 {
		return slices.MaxFunc(bundle, compareEnds)
	}
	return slices.MinFunc(valid, compareEnds)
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
		Cause: healthsvc.CauseCertificateExpiry,
		Detail: fmt.Sprintf("the certificate (%s) in %s %s %s at %s: from then on, %s",
			e.certificate.Subject, e.flag, e.path, state, endOf(e.certificate), e.consequence),
		Remedy: "renew it and replace the files, which needs no restart",
	}
}
