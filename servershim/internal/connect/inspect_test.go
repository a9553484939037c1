package connect

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/quorumwise/quorumwise/e2e/testcert"
	"github.com/quorumwise/quorumwise/healthsvc"
)

const day = 24 * time.Hour

// issue returns a self-signed certificate, which has been valid for an hour.
func issue(t *testing.T, lifetime time.Duration) *testcert.Pair {
	pair, err := testcert.Issue(testcert.Request{Lifetime: lifetime})
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

// saveBundle returns a file with the certificates, and the key of the first.
func saveBundle(t *testing.T, pairs ...*testcert.Pair) string {
	text := string(pairs[0].KeyPEM)
	for _, pair := range pairs {
		text += string(pair.CertPEM)
	}
	return save(t, text)
}

func TestExpiryIsWarnedOfInTheLastQuarterOrMonth(t *testing.T) {
	for _, tt := range []struct {
		lifetime, left time.Duration
		want           string
	}{
		{365 * day, 31 * day, ""},
		{365 * day, 29 * day, "expires at "},
		{365 * day, -time.Second, "expired at "},
		{day, 8 * time.Hour, ""},
		{day, 5 * time.Hour, "expires at "},
	} {
		pair := issue(t, tt.lifetime)
		file := saveBundle(t, pair)
		for flag, source := range map[string]Source{
			"--cacert": Files{CA: file}.ForClient(), "--cert": Files{Cert: file, Key: file}.ForClient(),
			"--trusted-ca-file": Files{CA: file}.ForServer(""), "--cert-file": Files{Cert: file, Key: file}.ForServer(""),
		} {
			warnings := Sources{source}.Inspect(pair.Cert.NotAfter.Add(-tt.left))
			if tt.want == "" {
				expectNoWarning(t, warnings)
				continue
			}
			expectWarning(t, warnings, healthsvc.CauseCertificateExpiry, flag+" "+file+" "+tt.want+endOf(pair.Cert))
		}
	}
}

func expectNoWarning(t *testing.T, warnings []healthsvc.Warning) {
	t.Helper()
	if len(warnings) > 0 {
		t.Errorf("got the warnings %v, want none", warnings)
	}
}

func expectWarning(t *testing.T, warnings []healthsvc.Warning, cause healthsvc.Cause, detail string) {
	t.Helper()
	if len(warnings) != 1 || warnings[0].Cause != cause || !strings.Contains(warnings[0].Detail, detail) {
		t.Errorf("got the warnings %v, want only %s with %q", warnings, cause, detail)
	}
}

func TestGaugeHasTheEndOfAChainAndOfABundle(t *testing.T) {
	early := issue(t, 100*day)
	late := issue(t, 200*day)
	chain := saveBundle(t, late, early)
	bundle := saveBundle(t, early, late)
	// The chain is a CA too, as in a shim that trusts etcd's own certificate.
	sources := Sources{Files{CA: chain, Cert: chain, Key: chain}.ForClient(), Files{CA: bundle}.ForServer("")}
	expectNoWarning(t, sources.Inspect(time.Now()))
	want := fmt.Sprintf(`# HELP %[1]s When the certificate in use from this file expires, as a Unix time.
# TYPE %[1]s gauge
%[1]s{file=%[2]q} %[3]d
%[1]s{file=%[4]q} %[5]d
`, "quorumwise_certificate_expiry_timestamp_seconds", chain, early.Cert.NotAfter.Unix(), bundle, late.Cert.NotAfter.Unix())
	err := testutil.CollectAndCompare(sources, strings.NewReader(want))
	if err != nil {
		t.Error(err)
	}
}

func TestOnlyAnExpiredLeafIsRefused(t *testing.T) {
	leaf := issue(t, day)
	file := saveBundle(t, leaf, issue(t, -day))
	source := Files{Cert: file, Key: file}.ForServer("")
	expectWarning(t, Sources{source}.Inspect(time.Now()), healthsvc.CauseCertificateExpiry, "expired at")
	err := source.RefuseExpired(leaf.Cert.NotAfter)
	if err != nil {
		t.Error(err)
	}
	if source.RefuseExpired(leaf.Cert.NotAfter.Add(time.Second)) == nil {
		t.Error("the expired leaf is accepted")
	}
}
