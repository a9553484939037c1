package scenario

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestSeedRules(t *testing.T) {
	const target = 7
	history := []load.Change{{Rev: 1, Key: load.BusyKey}, {Rev: 2, Key: load.BusyKey, Delete: true}, {Rev: 3, Key: load.BusyKey, Value: load.FinalValue}}
	events := func(revisions ...int64) (records []load.Record) {
		for _, rev := range revisions {
			c := history[rev-1]
			records = append(records, load.Record{Worker: "busy", What: load.Event, Key: c.Key, Value: c.Value, Rev: rev, Delete: c.Delete, Member: target, End: time.Now()})
		}
		return records
	}
	whole, elsewhere, noPrevious := events(1, 2, 3), events(1, 2, 3), events(1, 2, 3)
	elsewhere[2].Member, noPrevious[1].PrevKV = target+1, true
	failedWrite := append(events(1, 2, 3), load.Record{Worker: "lease 0", What: load.Granted, Err: "reset"})
	lostQuiet := append(events(1, 2, 3), load.Record{Worker: "quiet 0", What: load.QuietEnded})
	loginRace := append(events(1, 2, 3), load.Record{Worker: "quiet 0", What: load.QuietEnded, Value: "etcdserver: invalid auth token"})
	for _, c := range []struct {
		name           string
		ours, official []load.Record
		longer         time.Duration
		elections      int
		want           Status
		why            string
	}{
		{"ours waits 0.9 s longer", whole, whole, 900 * time.Millisecond, 0, Passed, ""},
		{"ours waits 1.1 s longer", whole, whole, 1100 * time.Millisecond, 0, Failed, "waited 4.1 s, the official client 3.0 s"},
		{"only ours stays behind", events(1), whole, 0, 0, Failed, "lacks revision 2"},
		{"both stay behind", events(1), events(1), 0, 0, Passed, ""},
		{"both skip a delete", events(1, 3), events(1, 3), 0, 0, Failed, "never got revision 2"},
		{"a previous value is missing", noPrevious, whole, 0, 0, Failed, "previous revision 0, want 1"},
		{"only ours loses a quiet watch", lostQuiet, whole, 0, 0, Failed, "lost quiet watches"},
		{"a login race excuses nothing", lostQuiet, loginRace, 0, 0, Failed, "lost quiet watches"},
		{"both lose a quiet watch", lostQuiet, lostQuiet, 0, 0, Passed, ""},
		{"a write fails and the leader stays", failedWrite, whole, 0, 0, Failed, "failed writes"},
		{"a write fails with the leader", failedWrite, whole, 0, 1, Passed, ""},
		{"the official client was elsewhere", failedWrite, elsewhere, 0, 0, Inconclusive, "not at the target"},
		{"that does not excuse a lost event", events(1, 3), elsewhere, 0, 0, Failed, "never got"},
		{"the official client failed beforehand", whole, failedWrite, 0, 0, Inconclusive, "before the fault"},
	} {
		p := played(3*time.Second+c.longer, 3*time.Second)
		p.History, p.Elections = history, c.elections
		p.Apps[load.Ours] = slices.Concat(c.ours, p.Apps[load.Ours])
		p.Apps[load.Official] = slices.Concat(c.official, p.Apps[load.Official])
		sc := Scenario{Grey: true, plan: &draw.Plan{Faults: []draw.Fault{{Kind: draw.StallInTurn}}}}
		got := sc.judgeSeed(p, target, exposure{leaderFailed: true})
		if why := fmt.Sprint(got.Why); got.Status != c.want || !strings.Contains(why, c.why) {
			t.Errorf("%s: %s %s, want %s %q", c.name, got.Status, why, c.want, c.why)
		}
	}
}

func TestAFindingMustRepeatUnlessItIsUnsafe(t *testing.T) {
	broke := func(rules ...judge.Rule) Try { return Try{Status: Failed, rules: rules} }
	slow, lossy, passed, broken := broke(timingRule), broke(guaranteeRule), Try{Status: Passed}, Try{Status: Broken}
	for name, c := range map[string]struct {
		tries []Try
		want  Status
	}{
		"passes":           {[]Try{passed}, Passed},
		"unsafe":           {[]Try{broke(judge.SafetyRule)}, Failed},
		"repeats":          {[]Try{slow, broke(guaranteeRule, timingRule), slow}, Failed},
		"does not repeat":  {[]Try{slow, slow, passed}, Passed},
		"different rules":  {[]Try{slow, lossy}, Inconclusive},
		"breaks once":      {[]Try{slow, broken, slow, slow}, Failed},
		"breaks each time": {[]Try{broken, broken}, Broken},
	} {
		for i := range c.tries {
			status, final := seedStatus(c.tries[:i+1])
			if final != (i == len(c.tries)-1) || final && status != c.want {
				t.Errorf("%s: %s after attempt %d, final: %v; want %s after attempt %d", name, status, i+1, final, c.want, len(c.tries))
			}
		}
	}
}
