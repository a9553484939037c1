package judge

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestWatchMayBeSilentInARestWithoutWrites(t *testing.T) {
	const connectionLost = "http2: client connection lost"
	for name, c := range map[string]struct {
		kind         habit.Kind
		restEnds     int
		beats        []time.Time
		referenceErr string
		isStuck      bool
	}{
		"the reference loses its connection": {habit.StubWatch, 60_000, nil, connectionLost, false},
		"the reference loses its leader":     {habit.StubWatch, 60_000, nil, rpctypes.ErrNoLeader.Error(), true},
		"somebody writes":                    {habit.StubWatch, 60_000, []time.Time{at(10_000)}, connectionLost, true},
		"the silence outlasts the rest":      {habit.StubWatch, 50_000, nil, connectionLost, true},
		"a keepalive stream":                 {habit.StubLease, 60_000, nil, connectionLost, true},
	} {
		response := func(ms int, err string) load.Record {
			return load.Record{Worker: c.kind.Worker(0), What: load.Event, Begin: at(ms), End: at(ms), Err: err}
		}
		rest := load.Record{Worker: "client", What: habit.Rested, Begin: at(100), End: at(c.restEnds)}
		ours := records{response(0, ""), rest, response(60_500, "")}
		official := slices.Insert(slices.Clone(ours), 1, response(30_000, c.referenceErr))
		p := load.Play{Began: at(0), Fault: at(0), Ended: at(61_000), Beats: c.beats, Apps: map[string]records{load.Ours: ours, load.Official: official}}
		if why := stuckWorker(p, c.kind, habit.Truth{}, false); (why != "") != c.isStuck {
			t.Errorf("%s: got %q, want a finding: %v", name, why, c.isStuck)
		}
	}
}
