package report

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

func results() []scenario.Result {
	now := time.Now()
	stuck := func(d time.Duration, leases int) judge.Summary {
		return judge.Summary{Longest: map[string]judge.Interruption{"watch": {Kind: "watch", Worker: "watch 1", From: now, For: d}}, LeasesLost: leases,
			LongestWait: judge.Wait{Worker: "watch 1", For: d}}
	}
	play := load.Play{Began: now, Fault: now.Add(time.Second), Healed: now.Add(2 * time.Second), Ended: now.Add(9 * time.Second),
		Apps: map[string][]load.Record{load.Official: {{Worker: "watch 1", What: load.Event, End: now}}}}
	sums := map[string]judge.Summary{load.Ours: stuck(500*time.Millisecond, 0), load.Official: stuck(6*time.Second, 3)}
	return []scenario.Result{
		{Scenario: scenario.Scenario{Name: "cut", About: "A & B."}, Status: scenario.Passed, Tries: []scenario.Try{
			{Status: scenario.Failed, Play: play, Sums: sums, Why: []string{"too <late>"}}, {Status: scenario.Passed, Play: play, Sums: sums}}},
		{Scenario: scenario.Scenario{Name: "disk"}, Status: scenario.Skipped, Tries: []scenario.Try{{Status: scenario.Skipped, Why: []string{"needs a disk"}}}},
	}
}

func TestWrite(t *testing.T) {
	dir := t.TempDir()
	page, err := WriteRun(dir, Run{}, results())
	if err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(page)
	for _, want := range []string{
		"Longest wait</th><td>0.5 s</td><td>6.0 s</td>", "Leases lost</th><td>0</td><td>3</td>", "Events lost</th><td>0</td><td>0</td>",
		"too &lt;late&gt;", "needs a disk", "watch 1: 8.0 s", "Attempt 2: ",
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	var data struct{ Scenarios []jsonResult }
	text, _ = os.ReadFile(filepath.Join(dir, "results.json"))
	if err := json.Unmarshal(text, &data); err != nil || len(data.Scenarios) != 2 || len(data.Scenarios[0].Plays) != 2 {
		t.Errorf("results.json: %v, %+v", err, data)
	}
	var suite junitSuite
	text, _ = os.ReadFile(filepath.Join(dir, "junit.xml"))
	if err := xml.Unmarshal(text, &suite); err != nil || suite.Tests != 2 || suite.Failures != 0 || suite.Skipped != 1 {
		t.Errorf("junit.xml: %v, %+v", err, suite)
	}
}

func TestWell(t *testing.T) {
	all := results()
	if !Well(all) || Well(all[1:]) {
		t.Error("all is well where something passed and nothing failed")
	}
	all[1].Status = scenario.Failed
	if Well(all) {
		t.Error("all is well though something failed")
	}
}
