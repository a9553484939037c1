package main

// These tests list what scripts written for the releases eba8bf5, 00099d6, a1c0de1, 30de249, 0fda215, 31e6106, 59650d0,
// 1394029, 91dcebe, 067d3fc, 5796fea and 1f32b3f rely on. Entries may be added, but never changed or removed.

import (
	"encoding/json"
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

		// These came with a1c0de1.
		{"run", "search", "0s", "10m"},
		{"run", "seed", "", "2,3"},
		{"exec", "invariant", "", "true"},
		{"exec", "report", "", "out"},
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

// The gateway-grpc scenarios came with a1c0de1, and those with lock-rpcs with 30de249, except that
// the two with deadline-leader came with 31e6106. The last line came with 067d3fc.
func TestReleasedScenarioNames(t *testing.T) {
	for name := range strings.FieldsSeq(`all quick
		follower-cut follower-cut-no-shims follower-cut-one-shim follower-cut-of-five follower-deaf follower-mute
		follower-without-leader follower-large-packets-lost follower-late follower-flaps follower-frozen
		follower-frozen-no-shims follower-host-frozen follower-disk-hangs follower-unreachable leader-cut leader-cut-no-shims
		leader-cut-of-five leader-deaf leader-mute leader-frozen leader-frozen-no-shims leader-host-frozen leader-disk-hangs
		leader-unreachable leader-flaps two-followers-cut leader-and-follower-cut one-cut-one-frozen second-cut-later
		late-writes-follower late-writes-leader late-writes-dropped-follower late-writes-dropped-leader late-writes-compared
		gateway-follower-cut gateway-leader-cut gateway-follower-frozen gateway-late-writes gateway-elections application-paused
		leadership-transferred leaders-killed follower-killed rolling-restart rolling-restart-drained rolling-defragmentation
		rolling-defragmentation-drained member-added follower-replaced leader-replaced everybody-slow machine-busy answers-late
		shim-frozen shim-killed all-unreachable shims-terminated follower-slow-disk follower-low-bandwidth follower-packet-loss
		leader-slow-disk leader-low-bandwidth leader-packet-loss client-low-bandwidth client-packet-loss quiet-watches-stall
		quiet-watches-cut quiet-watches-crash slow-leader-moved slow-leader-all-slow slow-leader-spike slow-leader-cpu-overload
		slow-leader-fast-learner slow-leader-others-drain
		gateway-grpc-follower-cut gateway-grpc-leader-cut gateway-grpc-follower-frozen
		lock-rpcs-leader-cut lock-rpcs-follower-cut lock-rpcs-deadline-follower-cut gateway-grpc-lock-rpcs-leader-cut
		gateway-grpc-lock-rpcs-follower-cut gateway-grpc-lock-rpcs-deadline-follower-cut
		lock-rpcs-deadline-leader-cut gateway-grpc-lock-rpcs-deadline-leader-cut
		leader-and-follower-cut-no-shims gateway-grpc-leader-and-follower-cut`) {
		if _, err := choose([]string{name}); err != nil {
			t.Error(err)
		}
	}
}

// These scenarios, which only exec takes, came with 91dcebe.
func TestReleasedRestoreScenarioNames(t *testing.T) {
	for name := range strings.FieldsSeq("restore gateway-grpc-restore") {
		if _, _, err := findForExec(name); err != nil {
			t.Error(err)
		}
	}
}

// The field Recovery came with 91dcebe.
func TestReleasedPlayJSON(t *testing.T) {
	text, err := json.Marshal(load.Play{Recovery: map[string][]load.Record{load.Ours: nil}})
	if err != nil {
		t.Fatal(err)
	}
	for field := range strings.FieldsSeq("Began Fault Healed Ended Apps History Beats Elections Recovery") {
		if !strings.Contains(string(text), `"`+field+`":`) {
			t.Errorf("play.json has no field %s", field)
		}
	}
}

// A report keeps the recorded calls of a failed attempt in play.json. The fields member, prevKV and prevRev came
// with a1c0de1, and excepted with 0fda215.
func TestReleasedRecordJSON(t *testing.T) {
	text, err := json.Marshal(load.Record{
		Key: "k", Value: "v", Rev: 2, Expect: 1, Other: true, Delete: true, Err: "late", Maybe: true, Member: 1, PrevKV: true, PrevRev: 1,
		Excepted: "reason",
	})
	if err != nil {
		t.Fatal(err)
	}
	for field := range strings.FieldsSeq("w k b e key v rev expect other delete err maybe member prevKV prevRev excepted") {
		if !strings.Contains(string(text), `"`+field+`":`) {
			t.Errorf("a record in play.json has no field %s", field)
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
