package search

import (
	"slices"
	"strings"
	"testing"
)

func TestListsOfSeedsAndScenarios(t *testing.T) {
	if jobs, err := seedJobs("6,10-11"); err != nil || !slices.Equal(jobs, []job{{Seed: 6}, {Seed: 10}, {Seed: 11}}) {
		t.Errorf("got %v and %v, want seeds 6, 10 and 11", jobs, err)
	}
	for _, bad := range []string{"x", "3-1", "-1", "1,,2", "0-4000000000"} {
		if _, err := seedJobs(bad); err == nil {
			t.Errorf("the seeds %q are accepted", bad)
		}
	}
	if jobs, err := scenarioJobs("quiet-watches-*,leader-cut", deployment{}); err != nil || len(jobs) != 4 {
		t.Errorf("got %v and %v, want four scenarios", jobs, err)
	}
	if _, err := scenarioJobs("leader-cut,nothing", deployment{}); err == nil || !strings.Contains(err.Error(), `"nothing"`) {
		t.Errorf("got %v, want an error that names the pattern", err)
	}
}
