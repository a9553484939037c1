package draw

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestANewChoiceChangesOnlyTheSeedsThatDrawIt(t *testing.T) {
	changed := 0
	for seed := range uint(1000) {
		before := choose(seed, "entry", weights[Entry]{New: 3, DialOptions: 1})
		switch after := choose(seed, "entry", weights[Entry]{New: 3, DialOptions: 1, Gateway: 1}); after {
		case Gateway:
			changed++
		case before:
		default:
			t.Fatalf("seed %d changed from %s to %s", seed, before, after)
		}
	}
	if changed < 150 || changed > 250 {
		t.Errorf("%d of 1000 seeds draw the new choice, want about 200", changed)
	}
}

func TestAHundredSeedsDrawEverything(t *testing.T) {
	var all strings.Builder
	for seed := range uint(100) {
		fmt.Fprintln(&all, From(seed))
	}
	for _, want := range []string{
		"cluster of 1", "cluster of 3", "cluster of 5", "topology list", "topology dns", "topology lb", "TLS", "passwords", "shims",
		" 0 ms", "20 ms", "New", "DialOptions", "gateway.", "--grpc", " 1 watch ", "5000 watches", "prefixes", "deletes", "PrevKv", "kB values",
		"1.5 s deadlines", "30 s deadlines", "leases", "locks", "interceptors", "refused", "expired", "revoked", "compacted",
		"checks every 1s", "checks every 2s", "target stalls", "in turn", "all members", "network is gone", "drains", "leadership", "partitioned", "crashes",
	} {
		if !strings.Contains(all.String(), want) {
			t.Errorf("no seed draws %q", want)
		}
	}
}

func TestPlansArePlayable(t *testing.T) {
	for seed := range uint(1000) {
		p := From(seed)
		index := func(k Kind) int { return slices.IndexFunc(p.Faults, func(f Fault) bool { return f.Kind == k }) }
		for flaw, found := range map[string]bool{
			"another plan each time":      From(seed).String() != p.String(),
			"a drain without shims":       index(Drain) >= 0 && !p.Shims,
			"a certificate without TLS":   p.Obstacle == CertificateExpired && !p.TLS,
			"a permission without a user": p.Obstacle == PermissionRevoked && !p.Auth,
			"a missing follower":          p.Members == 1 && (!p.TargetLeads || index(LeaderMove) >= 0),
			"a fault after a restart":     index(Restart) >= 0 && index(Restart) < len(p.Faults)-1,
		} {
			if found {
				t.Fatalf("seed %d has %s: %v", seed, flaw, p)
			}
		}
	}
}
