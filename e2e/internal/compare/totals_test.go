package compare

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
)

func stalls(count int, change, release float64) []Seed {
	seed := Seed{Number: 7, Kinds: []draw.Kind{draw.Stall}, Change: Play{Ours: figures(leases, change)}, Release: Play{Ours: figures(leases, release)}}
	return slices.Repeat([]Seed{seed}, count)
}

func TestTotalsFailOnlyBeyondChanceAndTrades(t *testing.T) {
	trade := func(kind draw.Kind, m measure.Measure) Trades {
		return Trades{{Kind: kind, Measures: []measure.Measure{m}}}
	}
	for name, c := range map[string]struct {
		totals Totals
		fails  bool
	}{
		"one more loss in every tenth":   {Totals{Seeds: slices.Concat(stalls(20, 1, 0), stalls(180, 0, 0))}, true},
		"a lucky burst does not hide it": {Totals{Seeds: slices.Concat(stalls(50, 1, 0), stalls(1, 0, 600))}, true},
		"one unlucky burst":              {Totals{Seeds: slices.Concat(stalls(1, 600, 0), stalls(199, 0, 0))}, false},
		"a fair coin":                    {Totals{Seeds: slices.Concat(stalls(60, 1, 0), stalls(40, 0, 1))}, false},
		"a difference of one percent":    {Totals{Seeds: stalls(200, 101, 100)}, false},
		"a trade":                        {Totals{stalls(20, 1, 0), trade(draw.Stall, measure.Leases)}, false},
		"a trade in another fault":       {Totals{stalls(20, 1, 0), trade(draw.Partition, measure.Leases)}, true},
		"a trade of another measure":     {Totals{stalls(20, 1, 0), trade(draw.Stall, measure.Reads)}, true},
	} {
		if got := c.totals.Failures(); (len(got) > 0) != c.fails || strings.Contains(c.totals.String(), "The totals are worse: lost leases") != c.fails {
			t.Errorf("%s: got %q, want to fail: %t\n%s", name, got, c.fails, c.totals)
		}
	}
}

func TestOfficialReportHasTheKindsAndTheWorstSeeds(t *testing.T) {
	seed := func(number uint, kind draw.Kind, ours, official float64) Seed {
		return Seed{Number: number, Kinds: []draw.Kind{kind}, Change: Play{figures(leases, ours), figures(leases, official)}}
	}
	report := OfficialReport([]Seed{seed(1, draw.Stall, 0, 9), seed(2, draw.Stall, 3, 1), seed(3, draw.Drain, 0, 0), seed(4, draw.Drain, 8, 0)})
	got := strings.Join(strings.Fields(report), " ")
	for _, want := range []string{
		"lost leases 11 10", "all 1 1 2 11 10", "the target stalls 1 0 1 3 10",
		"official client: 4: 8 losses against 0; the target drains lost leases (lease-holder): 8 against 0", "2: 3 losses against 1",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, report)
		}
	}
}
