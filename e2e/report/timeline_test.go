package report

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// election is a result whose axis is 8 s long. For 2 s after the fault there is no leader, and one Put fails.
// text is its name, its description and the error.
func election(text string) scenario.Result {
	fault := time.Unix(1000, 0)
	p := load.Play{Fault: fault, Healed: fault.Add(4 * time.Second), Ended: fault.Add(7 * time.Second), Beats: []time.Time{fault}}
	app := []load.Record{{Worker: "put 0", What: load.Put, End: fault.Add(time.Second), Err: text}}
	for at := fault.Add(2 * time.Second); at.Before(p.Ended); at = at.Add(100 * time.Millisecond) {
		p.Beats = append(p.Beats, at)
		app = append(app, load.Record{Worker: "put 0", What: load.Put, End: at})
	}
	p.Apps = map[string][]load.Record{load.Ours: app, load.Official: app}
	sum := judge.Sum(app, p, fault)
	try := scenario.Try{Play: p, Sums: map[string]judge.Summary{load.Ours: sum, load.Official: sum}, Why: []string{text}}
	return scenario.Result{Scenario: scenario.Scenario{Name: text, About: text}, Status: scenario.Passed, Tries: []scenario.Try{try}}
}

func TestTimelineShowsTheWaitThroughAnElection(t *testing.T) {
	got := timelines(election("timeout").Last())[0]
	for what, c := range map[string]struct{ got, want []span }{
		"waits":        {got.Lanes[0].Waits, []span{{12.5, 25, "put 0: 2.0 s (2.0 s leaderless)"}}},
		"failed calls": {got.Lanes[0].FailedCalls, []span{{25, 0, "put 0 failed: timeout"}}},
		"leaderless":   {got.Leaderless, []span{{12.5, 25, "leaderless for 2.0 s"}}},
		"ticks":        {got.Ticks, []span{{12.5, 0, "0 s"}, {37.5, 0, "2 s"}, {62.5, 0, "4 s"}, {87.5, 0, "6 s"}}},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("%s = %v, want %v", what, c.got, c.want)
		}
	}
}

func TestTerminalShowsWallClockTimeFirst(t *testing.T) {
	results := []scenario.Result{election("leader-cut")}
	for _, text := range []string{Line(results[0]), Summary(results), Headline(results)} {
		if want := "2.0 s (2.0 s leaderless)"; !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}

func TestUsersTextStaysText(t *testing.T) {
	const text = "../\"></title><blink>&\x1b\xff"
	dir := t.TempDir()
	page, err := WriteRun(dir, Run{Command: text, Versions: text}, []scenario.Result{election(text), election(text)})
	if err != nil {
		t.Fatal(err)
	}
	pictures, _ := filepath.Glob(filepath.Join(dir, "*.svg"))
	if len(pictures) != 2 {
		t.Fatalf("pictures = %q, want one per repetition", pictures)
	}
	for _, file := range append(pictures, page) {
		content, _ := os.ReadFile(file)
		if strings.Contains(string(content), "<blink>") || !strings.Contains(string(content), "&lt;blink&gt;") {
			t.Errorf("%s does not escape the text", file)
		}
		if err := xml.Unmarshal(content, new(struct{})); file != page && err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}
