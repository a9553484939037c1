package verdict

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestTotalsFailOnlyBeyondChanceAndExceptions(t *testing.T) {
	plays := func(n int, c Count) Totals {
		return slices.Repeat(Totals{{Losses: map[Row]Count{Row(loss.Writes): c}}}, n)
	}
	for name, c := range map[string]struct {
		totals Totals
		fails  bool
	}{
		"twice as many each time": {plays(10, Count{Ours: 6, Official: 3}), true},
		"too few plays to tell":   {plays(9, Count{Ours: 6, Official: 3}), false},
		"one loss in every tenth": {slices.Concat(plays(10, Count{Ours: 1}), plays(90, Count{})), true},
		"they are excepted":       {plays(100, Count{Ours: 6, Excepted: 3, Official: 3}), false},
		"one unlucky burst":       {slices.Concat(plays(1, Count{Ours: 600}), plays(99, Count{})), false},
		"a fair coin":             {slices.Concat(plays(58, Count{Ours: 1}), plays(42, Count{Official: 1})), false},
		"an unfair one":           {slices.Concat(plays(70, Count{Ours: 1}), plays(30, Count{Official: 1})), true},
	} {
		if got := c.totals.Failures(); (len(got) > 0) != c.fails {
			t.Errorf("%s: got %q, want to fail: %t", name, got, c.fails)
		}
	}
}

func TestTotalsShowLossesExceptionsAndHeldLocks(t *testing.T) {
	unreleased := func(key string) load.Record { return load.Record{What: habit.Unreleased, Key: key, End: at(1)} }
	write := failure(load.Put, 0, 1, io.EOF)
	p := withElection(with(played(0, 5), records{write, write, unreleased("held"), unreleased("deleted")}, records{write, failure(load.Put, 3, 4, io.EOF)}))
	p.History = []load.Change{{Key: "held"}, {Key: "deleted"}, {Key: "deleted", Delete: true}, {Key: load.BeatEnd}, {Key: "held", Delete: true}}
	marked := Judge(p, Expectation{}, named(atLeader)).Play

	got := strings.Join(strings.Fields(Totals{TallyOf(marked), TallyOf(played(0, 0))}.String()), " ")

	for _, want := range []string{"failed writes 2 2 2", "in elections 2 2 1", "locks left held 1 0 0", "in 1 of 2 because the leader is lost: failed writes (2)"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in %q", want, got)
		}
	}
}

func TestTotalsCompareTheLossesThatCanHitEitherClient(t *testing.T) {
	dropped := records{failure(load.Put, 1, 2, context.DeadlineExceeded)}
	totals := func(ours, official records) Totals {
		marked := Judge(with(played(0, 0), ours, official), Expectation{}, named(relayed, transfers)).Play
		return slices.Repeat(Totals{TallyOf(marked)}, 10)
	}
	if got := totals(dropped, nil).Failures(); len(got) != 1 || !strings.HasPrefix(got[0], string(chanceLosses)) {
		t.Errorf("only ours are dropped: got %q, want a failure of %q", got, chanceLosses)
	}
	if got := totals(dropped, dropped).Failures(); len(got) > 0 {
		t.Errorf("as many of each are dropped: got %q, want no failure", got)
	}
	if got := totals(records{failure(load.Put, 3, 4, io.EOF)}, dropped).Failures(); len(got) != 1 {
		t.Errorf("the official client's dropped write offsets another loss of ours: got %q, want one failure", got)
	}
}
