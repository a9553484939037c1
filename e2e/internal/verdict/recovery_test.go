package verdict

import (
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func recovered(worker string, check recovery.Check, seconds float64) load.Record {
	return load.Record{Worker: worker, What: recovery.Checked, Key: string(check), Begin: at(10), End: at(10 + seconds)}
}

func stuck(worker string, check recovery.Check) load.Record {
	r := recovered(worker, check, 0)
	r.Err = "it hangs"
	return r
}

func TestOurClientsMustRecoverWhereTheirReferencesDo(t *testing.T) {
	calls, session := recovery.Calls, recovery.Session
	astray := stuck("stub 0", calls)
	astray.Err = "get: member 1 of cluster 2 " + recovery.LacksValue
	for name, c := range map[string]struct {
		ours, official records
		findings       int
	}{
		"ours is only slow":       {records{recovered("client", calls, 44)}, records{recovered("client", calls, 0)}, 0},
		"only ours is stuck":      {records{stuck("client", calls)}, records{recovered("client", calls, 39)}, 1},
		"both are stuck":          {records{stuck("client", calls)}, records{stuck("client", calls)}, 0},
		"the reference only just": {records{stuck("client", calls)}, records{recovered("client", calls, 44)}, 0},
		"another check is stuck":  {records{stuck("client", calls)}, records{recovered("client", calls, 0), stuck("client", session)}, 1},
		"another kind is stuck":   {records{stuck("client", calls)}, records{recovered("client", calls, 0), stuck("stub 0", calls)}, 1},
		"another of the kind":     {records{stuck("stub 0", calls)}, records{recovered("stub 0", calls, 0), stuck("stub 1", calls)}, 0},
		"a session at a stranger": {records{stuck("stub 0", session)}, records{astray, recovered("stub 0", session, 0)}, 0},
		"another at a stranger":   {records{stuck("stub 0", session)}, records{astray, recovered("stub 1", session, 0)}, 1},
		"more of ours":            {records{stuck("stub 0", calls), stuck("stub 1", calls)}, records{stuck("stub 1", calls)}, 1},
	} {
		if got := checkRecovery(map[string]records{load.Ours: c.ours, load.Official: c.official}); len(got) != c.findings {
			t.Errorf("%s: got %q, want %d findings", name, got, c.findings)
		}
	}
}

func TestWatchesOfASeedAreComparedUnlessBothClientsAreStuck(t *testing.T) {
	works, hangs := recovered("client", recovery.Calls, 0), stuck("client", recovery.Calls)
	for name, c := range map[string]struct {
		ours, official load.Record
		findings       int
	}{
		"both work":              {works, works, 1},
		"the official one hangs": {works, hangs, 1},
		"ours hangs":             {hangs, works, 2},
		"both hang":              {hangs, hangs, 0},
	} {
		results := map[string]records{
			load.Ours: {c.ours, stuck("watch 0", recovery.Watch)}, load.Official: {c.official, recovered("watch 0", recovery.Watch, 0)},
		}
		if got := checkRecovery(comparableRecovery(results, draw.Plan{})); len(got) != c.findings {
			t.Errorf("%s: got %q, want %d findings", name, got, c.findings)
		}
	}
}

func TestNothingExcusesAMissingRecovery(t *testing.T) {
	p := played(0, 0)
	p.Recovery = map[string]records{load.Ours: {stuck("watch 0", recovery.Watch)}, load.Official: {recovered("watch 0", recovery.Watch, 0)}}
	for name, v := range map[string]Verdict{
		"a scenario that shows nothing else": Judge(p, Expectation{}, Facts{}),
		"a seed without failover guarantees": JudgeSeed(p, seed(draw.Gateway, draw.Outage)),
	} {
		expect(t, name, v, Failed, "no recovery")
		for _, policy := range []Policy{RealScenario, RealSeed, Simulation(4)} {
			if got := policy.Decide([]Attempt{v.Attempt}); got != Failed {
				t.Errorf("%s: %s after one attempt under %+v, want a failure", name, got, policy)
			}
		}
	}
}
