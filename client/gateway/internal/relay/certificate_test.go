package relay

import (
	"crypto/x509"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWhichCertificatesAreBad(t *testing.T) {
	now := time.Unix(1e9, 0)
	issue := func(from, until time.Duration, host string, verified bool) certificate {
		return certificate{leaf: &x509.Certificate{NotBefore: now.Add(from), NotAfter: now.Add(until), DNSNames: []string{host}}, verified: verified}
	}
	good, misnamed := issue(-time.Hour, time.Hour, "gateway", true), issue(-time.Hour, time.Hour, "other", true)
	expired, early := issue(-time.Hour, -time.Second, "gateway", false), issue(time.Second, time.Hour, "gateway", false)
	unverified := issue(-time.Hour, time.Hour, "gateway", false)
	for name, tt := range map[string]struct {
		a, b, c   certificate
		bad, says string
	}{
		"all are good":                  {good, good, good, "", ""},
		"one has expired":               {expired, good, good, "a", "at a expired"},
		"all have expired":              {expired, expired, expired, "abc", "at b expired"},
		"one is not valid yet":          {good, early, good, "b", "not valid before"},
		"one lacks the name":            {good, misnamed, good, "b", `at b lacks the name "gateway"`},
		"clients verify another name":   {misnamed, misnamed, misnamed, "", ""},
		"the name is one member's own":  {good, misnamed, misnamed, "", ""},
		"one lacks it, one is unseen":   {good, misnamed, certificate{}, "b", "lacks the name"},
		"only one without it is seen":   {certificate{}, misnamed, certificate{}, "", ""},
		"one is from another CA":        {unverified, good, good, "a", "trusted CA"},
		"the gateway has no CA":         {unverified, unverified, unverified, "", ""},
		"it has no CA, and one expired": {unverified, expired, unverified, "b", "expired"},
	} {
		tt.a.endpoint, tt.b.endpoint, tt.c.endpoint = "a", "b", "c"
		bad := judgeCertificates(now, []certificate{tt.a, tt.b, tt.c}, []string{"", "gateway"})
		if got := strings.Join(slices.Sorted(maps.Keys(bad)), ""); got != tt.bad {
			t.Errorf("%s: got %v, want %q", name, bad, tt.bad)
		} else if w := bad.warnings(); len(w) != min(len(bad), 1) || len(w) == 1 && !strings.Contains(w[0].Detail, tt.says) {
			t.Errorf("%s: the warnings are %v, want %q", name, w, tt.says)
		}
	}
}

func TestMemberThatIsDownKeepsItsLastCertificate(t *testing.T) {
	old, renewed := &x509.Certificate{}, &x509.Certificate{}
	earlier := []certificate{{endpoint: "removed", leaf: old}, {endpoint: "a", leaf: old}, {endpoint: "b", leaf: old, verified: true}}
	fetched := []certificate{{endpoint: "a", leaf: renewed}, {endpoint: "b"}, {endpoint: "added"}}
	if got, want := withLastKnown(fetched, earlier), []certificate{fetched[0], earlier[2], fetched[2]}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
