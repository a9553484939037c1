package verdict

import (
	"context"
	"io"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestAWriteThatIsAppliedTwiceIsUnsafeInAnyScenarioOrSeed(t *testing.T) {
	put := failure(load.Put, 0, 1, rpctypes.ErrTimeout)
	put.Key, put.Maybe = "key", true
	p := withElection(with(played(0, 5), records{put}, nil))
	p.History = []load.Change{{Rev: 1, Key: "key"}, {Rev: 2, Key: "key"}}
	for name, facts := range map[string]Facts{"scenario": {}, "seed in which its failure is excepted": seed(draw.New, draw.Partition, atLeader)} {
		if got := Judge(p, Expectation{}, facts); !got.Broke(judge.SafetyRule) {
			t.Errorf("%s: got %v, want a finding of safety", name, got.Attempt)
		}
	}
}

func TestNoCallFailsWhereAFailoverIsPossible(t *testing.T) {
	read, write := failure(load.Get, 2, 2, io.EOF), failure(load.Put, 2, 2, io.EOF)
	lateRead, readInElection := failure(load.Get, 2, 4, context.DeadlineExceeded), failure(load.Get, 0, 1, context.DeadlineExceeded)
	calm, elected := played(0, 5), withElection(played(0, 5))
	follower, leader := Facts{Simulated: true}, Facts{Simulated: true, Incidents: seed(draw.New, "", atLeader).Incidents}
	relay := Facts{Simulated: true, Relay: true}
	for name, c := range map[string]struct {
		play  load.Play
		ours  records
		facts Facts
		want  Outcome
	}{
		"a read":                               {calm, records{read}, follower, Failed},
		"a write":                              {calm, records{write}, follower, Failed},
		"a read in a seed":                     {calm, records{read}, seed(draw.New, draw.Partition, simulated), Failed},
		"a read when the leader is hit":        {elected, records{lateRead}, leader, Failed},
		"a write when the leader is hit":       {elected, records{write}, leader, Passed},
		"a read that an election outlasts":     {elected, records{readInElection}, leader, Passed},
		"a write as the relay reconnects":      {calm, records{write, closedAt(2)}, relay, Passed},
		"a write after the relay reconnected":  {calm, records{closedAt(1), write}, relay, Failed},
		"a write at whichever member":          {calm, records{write}, Facts{Unaimed: true}, Passed},
		"a member is overloaded":               {calm, records{failure(load.Put, 2, 2, rpctypes.ErrTooManyRequests)}, Facts{}, Inconclusive},
		"a timeout in virtual time":            {calm, records{lateRead}, follower, Failed},
		"a timeout on real processes":          {calm, records{lateRead}, Facts{}, Inconclusive},
		"an unplanned election there":          {elected, records{write}, Facts{}, Inconclusive},
		"an error that no busy machine causes": {calm, records{read, lateRead}, Facts{}, Failed},
	} {
		text := map[Outcome]string{Failed: "{failover ", Inconclusive: "may be overloaded"}[c.want]
		expect(t, name, Judge(with(c.play, c.ours, records{read, write}), Expectation{}, c.facts), c.want, text)
	}
}

func TestSeedRules(t *testing.T) {
	const target = 7
	history := []load.Change{{Rev: 1, Key: load.BusyKey}, {Rev: 2, Key: load.BusyKey, Delete: true}, {Rev: 3, Key: load.BusyKey, Value: load.FinalValue}}
	events := func(revisions ...int64) (records []load.Record) {
		for _, rev := range revisions {
			c := history[rev-1]
			records = append(records, load.Record{Worker: "busy", What: load.Event, Key: c.Key, Value: c.Value, Rev: rev, Delete: c.Delete, Member: target, End: at(-1)})
		}
		return records
	}
	whole, elsewhere, noPrevious := events(1, 2, 3), events(1, 2, 3), events(1, 2, 3)
	elsewhere[2].Member, noPrevious[1].PrevKV = target+1, true
	failedWrite := append(events(1, 2, 3), failure(load.Granted, 0, 1, io.EOF))
	failedBefore := append(events(1, 2, 3), failure(load.Granted, -1, -1, io.EOF))
	lostQuiet := append(events(1, 2, 3), load.Record{Worker: "quiet 0", What: load.QuietEnded})
	loginRace := append(events(1, 2, 3), load.Record{Worker: "quiet 0", What: load.QuietEnded, Value: "etcdserver: invalid auth token"})
	for _, c := range []struct {
		name           string
		ours, official []load.Record
		longer         float64
		elections      int
		want           Outcome
		why            string
	}{
		{"ours waits 0.9 s longer", whole, whole, 0.9, 0, Passed, ""},
		{"ours waits 1.1 s longer", whole, whole, 1.1, 0, Failed, "waited 4.1 s, the official client 3.0 s"},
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
		{"the official client failed beforehand", whole, failedBefore, 0, 0, Inconclusive, "before the fault"},
	} {
		p := with(played(3+c.longer, 3), c.ours, c.official)
		p.History, p.Elections = history, c.elections
		facts := seed(draw.New, draw.StallInTurn, atLeader)
		facts.Target = target
		expect(t, c.name, Judge(p, Expectation{Grey: true}, facts), c.want, c.why)
	}
}
