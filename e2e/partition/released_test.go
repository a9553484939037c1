package main

// These tests list what scripts written for the releases eba8bf5 and 00099d6 rely on. Entries may
// be added, but never changed or removed.

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/report"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

func TestReleasedFlags(t *testing.T) {
	for _, f := range []struct{ commands, name, byDefault, example string }{
		{"run exec", "etcd", "", "etcd"},
		{"run exec", "for", "0s", "1s"},
		{"run exec", "network", "relay", "hosts"},
		{"run exec", "version-mix", "false", "true"},
		{"run", "parallel", "1", "2"},
		{"run", "repeat", "1", "2"},
		{"run", "report", "", "out"},

		// These came with 00099d6, as did the command exec.
		{"run exec", "auth", "false", "true"},
		{"run exec", "tls", "false", "true"},
		{"run exec", "topology", "list", "lb"},
		{"exec", "after", "0s", "1s"},
		{"exec", "check", "", "true"},
		{"exec", "check-timeout", "1s", "2s"},
		{"exec", "gateway", "false", "true"},
		{"exec", "logs", "", "out"},
		{"exec", "max-downtime", "0s", "2s"},
		{"exec", "start-timeout", "30s", "1m"},
		{"exec", "strict", "false", "true"},
		{"exec", "warm-up", "1s", "2s"},
	} {
		for name := range strings.FieldsSeq(f.commands) {
			t.Run(name+"/"+f.name, func(t *testing.T) {
				cmd, _, err := command().Find([]string{name})
				if err != nil {
					t.Fatal(err)
				}
				arg := "--" + f.name
				if f.byDefault != "false" { // A switch needs no value.
					arg += "=" + f.example
				}
				if err := cmd.ParseFlags([]string{arg}); err != nil {
					t.Fatal(err)
				}
				if got := cmd.Flag(f.name).DefValue; got != f.byDefault {
					t.Errorf("the default is %q, want %q", got, f.byDefault)
				}
			})
		}
	}
}

func TestReleasedResultsJSON(t *testing.T) {
	summary := judge.Summary{Longest: map[string]judge.Interruption{"put": {}}}
	try := scenario.Try{Status: scenario.Failed, Why: []string{"late"}, Sums: map[string]judge.Summary{load.Ours: summary}}
	results := []scenario.Result{{Scenario: scenario.Scenario{Name: "cut"}, Status: try.Status, Tries: []scenario.Try{try}}}
	dir := t.TempDir()
	if _, err := report.WriteRun(dir, report.Run{Command: "partition run", Versions: "1"}, results); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "results.json"))
	if err != nil {
		t.Fatal(err)
	}
	for field := range strings.FieldsSeq(`summary run date command versions scenarios name about status plays why clients
		longestWait longest failed unknown leasesLost cut overwritten eventsLost eventsDoubled
		kind worker from nanoseconds leaderlessNanoseconds`) {
		if !strings.Contains(string(text), `"`+field+`":`) {
			t.Errorf("results.json has no field %s", field)
		}
	}
}
