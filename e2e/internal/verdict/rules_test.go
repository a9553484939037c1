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
	for name, got := range map[string]Verdict{
		"a scenario that excepts its failure": Judge(p, Expectation{}, named(atLeader)),
		"a seed without failover guarantees":  JudgeSeed(p, seed(draw.Gateway, draw.Outage)),
	} {
		if !got.Broke(judge.SafetyRule) {
			t.Errorf("%s: got %v, want a finding of safety", name, got.Attempt)
		}
	}
}

func TestNoCallFailsWhereAFailoverIsPossible(t *testing.T) {
	read, write := failure(load.Get, 2, 2, io.EOF), failure(load.Put, 2, 2, io.EOF)
	lateRead, readInElection := failure(load.Get, 2, 4, context.DeadlineExceeded), failure(load.Get, 0, 1, context.DeadlineExceeded)
	calm, elected := played(0, 5), withElection(played(0, 5))
	follower, leader := Facts{Simulated: true}, named(atLeader, simulated)
	relay := Facts{Simulated: true, Relay: true}
	for name, c := range map[string]struct {
		play  load.Play
		ours  records
		facts Facts
		want  Outcome
	}{
		"a read":                               {calm, records{read}, follower, Failed},
		"a write":                              {calm, records{write}, follower, Failed},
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
