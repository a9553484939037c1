package connect

import (
	"context"
	"errors"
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
			warnings := Sources{source}.inspect(pair.Cert.NotAfter.Add(-tt.left))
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
	bundle := saveBundle(t, late, issue(t, -day), early)
	// The chain is a CA too, as in a shim that trusts etcd's own certificate. The bundle keeps a CA that has expired.
	sources := Sources{Files{CA: chain, Cert: chain, Key: chain}.ForClient(), Files{CA: bundle}.ForServer("")}
	expectNoWarning(t, sources.inspect(time.Now()))
	want := fmt.Sprintf(`# HELP %[1]s When the certificate in use from this file expires, as a Unix time.
# TYPE %[1]s gauge
%[1]s{file=%[2]q} %[3]d
%[1]s{file=%[4]q} %[5]d
`, "quorumwise_certificate_expiry_timestamp_seconds", chain, early.Cert.NotAfter.Unix(), bundle, early.Cert.NotAfter.Unix())
	err := testutil.CollectAndCompare(sources, strings.NewReader(want))
	if err != nil {
		t.Error(err)
	}
}

func TestCAOfABundleIsWarnedOfWhenItExpiresInUse(t *testing.T) {
	old := issue(t, 100*day)
	sources := Sources{Files{CA: saveBundle(t, issue(t, 900*day), old)}.ForClient()}
	expectWarning(t, sources.inspect(old.Cert.NotAfter.Add(-day)), healthsvc.CauseCertificateExpiry, "expires at "+endOf(old.Cert))
	expectWarning(t, sources.inspect(old.Cert.NotAfter.Add(day)), healthsvc.CauseCertificateExpiry, "expired at "+endOf(old.Cert))
}

func TestBundleOfExpiredCAsIsWarnedOf(t *testing.T) {
	last := issue(t, -day)
	sources := Sources{Files{CA: saveBundle(t, issue(t, -2*day), last)}.ForClient()}
	expectWarning(t, sources.inspect(time.Now()), healthsvc.CauseCertificateExpiry, "expired at "+endOf(last.Cert))
}

func TestInspectionEndsWhileAReadHangs(t *testing.T) {
	source := Files{CA: saveBundle(t, issue(t, day))}.ForClient()
	source.ca.reloading.Lock()
	defer source.ca.reloading.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := Sources{source}.Inspect(ctx, time.Now())
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}

func TestOnlyAnExpiredLeafIsRefused(t *testing.T) {
	leaf := issue(t, day)
	file := saveBundle(t, leaf, issue(t, -day))
	source := Files{Cert: file, Key: file}.ForServer("")
	expectWarning(t, Sources{source}.inspect(time.Now()), healthsvc.CauseCertificateExpiry, "expired at")
	err := source.RefuseExpired(leaf.Cert.NotAfter)
	if err != nil {
		t.Error(err)
	}
	if source.RefuseExpired(leaf.Cert.NotAfter.Add(time.Second)) == nil {
		t.Error("the expired leaf is accepted")
	}
}
