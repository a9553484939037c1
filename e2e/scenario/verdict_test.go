package scenario

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestVerdictOnLockRPCs(t *testing.T) {
	base := played(0, 5*time.Second)
	// turn is a hold of 100 ms that begins so long after the heal.
	turn := func(worker, lock string, after time.Duration) []load.Record {
		got := base.Healed.Add(after)
		released := got.Add(100 * time.Millisecond)
		return []load.Record{
			{Worker: worker, What: load.Locked, Begin: base.Began, End: got, Key: lock, Value: worker},
			{Worker: worker, What: load.Unlocked, Begin: released, End: released, Key: lock, Value: worker},
		}
	}
	const soon = -5 * time.Second // This is a second after the fault.
	recovers := turn("lockrpc 0", "/a", soon)
	twoHolders := append(turn("lockrpc 0", "/a", soon), turn("lockrpc 1", "/a", soon+time.Millisecond)...)
	for _, c := range []struct {
		name           string
		ours, official []load.Record
		want           Status
		late           bool
		why            string
	}{
		{"a call succeeds in the fault", recovers, nil, Passed, false, ""},
		{"the official client has two holders", recovers, twoHolders, Passed, false, ""},
		{"ours has two holders", twoHolders, twoHolders, Failed, false, `lockrpc 1 got "/a"`},
		{"one lock stays free until the heal", append(turn("campaign 0", "/b", 0), recovers...), nil, Failed, true, `"/b" stayed free from +0.000s while contenders waited for 6.0 s`},
	} {
		p := base
		p.Apps = map[string][]load.Record{
			load.Ours:     slices.Concat(base.Apps[load.Ours], c.ours),
			load.Official: slices.Concat(base.Apps[load.Official], c.official),
		}
		got := Scenario{LockRPCs: true}.judge(p, verdict.Facts{})
		isLate := len(got.findings) == 1 && got.findings[0].Rule == verdict.TimingRule
		if why := fmt.Sprint(got.Why); got.Status != c.want || isLate != c.late || !strings.Contains(why, c.why) {
			t.Errorf("%s: %s %s, late: %v; want %s %q, late: %v", c.name, got.Status, why, isLate, c.want, c.why, c.late)
		}
	}
}

func TestStatusOfAttemptsOnRealProcesses(t *testing.T) {
	broke := func(rule judge.Rule) Try { return Try{Status: Failed, findings: []judge.Finding{{Rule: rule}}} }
	slow, lossy := broke(verdict.TimingRule), broke(verdict.FailoverRule)
	passed, broken := Try{Status: Passed}, Try{Status: Broken, Why: []string{"so"}}
	for name, c := range map[string]struct {
		sc    Scenario
		tries []Try
		want  Status
	}{
		"a scenario is late once":   {Scenario{}, []Try{slow, passed}, Passed},
		"it is late twice":          {Scenario{}, []Try{slow, slow}, Failed},
		"it breaks":                 {Scenario{}, []Try{broken}, Broken},
		"a seed breaks a guarantee": {FromSeed(1), []Try{lossy}, Failed},
		"it is late once":           {FromSeed(1), []Try{slow, passed}, Passed},
		"it breaks each time":       {FromSeed(1), []Try{broken, broken}, Broken},
	} {
		for i := range c.tries {
			status, final := c.sc.status(c.tries[:i+1])
			if final != (i == len(c.tries)-1) || final && status != c.want {
				t.Errorf("%s: %s after attempt %d, final: %v; want %s after attempt %d", name, status, i+1, final, c.want, len(c.tries))
			}
		}
	}
}
