package report

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

func TestSummarySeparatesTheGatewayAndMarksExceptions(t *testing.T) {
	anyMember := func(context.Context, *scenario.Stage) (*cluster.Member, error) { return nil, nil }
	lostLeases := []scenario.Try{{Sums: map[string]judge.Summary{load.Ours: {LeasesLost: 2}}}}
	lostWatch := []scenario.Try{{Play: load.Play{Apps: map[string][]load.Record{load.Ours: {{What: load.QuietEnded}}}}}}
	exceptions := []scenario.Exception{{Loss: judge.LostQuietWatches, Reason: "compacted"}, {Loss: judge.FailedWrites, Reason: "not needed"}}
	all := []scenario.Result{
		{Scenario: scenario.Scenario{Name: "a", Gateway: anyMember, Exceptions: exceptions}, Status: scenario.Passed, Tries: lostWatch},
		{Scenario: scenario.Scenario{Name: "b", Gateway: anyMember}, Status: scenario.Failed, Tries: lostWatch},
		{Scenario: scenario.Scenario{Name: "c", Revoked: "revoked"}, Status: scenario.Passed, Tries: lostLeases},
	}
	page, err := renderPage(Run{}, all)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{Summary(all), string(page)} {
		rest := regexp.MustCompile(`(<[^>]*>|\s)+`).ReplaceAllString(text, " ")
		if strings.Contains(rest, "Exception in a for failed writes") {
			t.Errorf("an exception without a loss is listed in:\n%s", text)
		}
		for _, want := range []string{
			"Library: 1 passed", "Leases lost 2 (2 excepted) 0 Quiet watches lost 0 0", "in c for lost leases (2): revoked.",
			"Gateway: 1 passed, 1 failed", "Leases lost 0 0 Quiet watches lost 2 (1 excepted) 0", "in a for lost quiet watches (1): compacted.",
		} {
			_, after, found := strings.Cut(rest, want)
			if !found {
				t.Fatalf("want %q in:\n%s", want, rest)
			}
			rest = after
		}
	}
}
