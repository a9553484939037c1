package prober

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestRules runs the machine against a simulated cluster, as the scripts in testdata say. The members are a, b, c, d and
// e. The first three are endpoints, and a leads. A script is a series of steps:
//
//	run 1s [summary]
//	b cut
//	a,c rtt 200ms
//	----
//	the expected output
//
// A step makes its changes, which simulation.change lists, and lets the time pass. Its output is every RPC and every
// change of the snapshot, with the seconds since the start of the step; "summary" counts the RPCs instead. The command
// "new" is like "run" with a new cluster and machine, and takes tolerance=DURATION. "settled" is a silent "new 2s".
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var sim *simulation
		datadriven.RunTest(t, path, func(t *testing.T, step *datadriven.TestData) string {
			if step.Cmd != "run" {
				tolerance := DefaultStallTolerance.String()
				if step.HasArg("tolerance") {
					step.ScanArgs(t, "tolerance", &tolerance)
				}
				sim = newSimulation(t, parseDuration(t, tolerance))
			}
			for line := range strings.Lines(step.Input) {
				sim.change(strings.Fields(line))
			}
			record := &transcript{start: sim.now, summary: step.HasArg("summary"), counts: make(map[string]int)}
			if step.Cmd == "settled" {
				sim.run(2*time.Second, record)
				return ""
			}
			sim.run(parseDuration(t, step.CmdArgs[0].Key), record)
			return record.String()
		})
	})
}

func parseDuration(t *testing.T, text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// transcript is the output of one step.
type transcript struct {
	start   time.Time
	summary bool
	counts  map[string]int
	lines   []string
	outputs []output // Those with a snapshot.
}

func (r *transcript) add(now time.Time, text string) {
	r.lines = append(r.lines, fmt.Sprintf("%.3f %s", now.Sub(r.start).Seconds(), text))
}

func (r *transcript) addCalls(now time.Time, calls []string) {
	if r.summary {
		for _, call := range calls {
			r.counts[call]++
		}
	} else if len(calls) > 0 {
		r.add(now, strings.Join(calls, ", "))
	}
}

func (r *transcript) addChanges(now time.Time, before *Snapshot, out output) {
	r.outputs = append(r.outputs, out)
	after := out.snapshot
	if after.equal(before) {
		r.add(now, "snapshot without a change")
	}
	if after.Leader != before.Leader {
		r.add(now, describeLeader(after.Leader))
	}
	if lost := !after.Lost.IsZero(); lost == before.Lost.IsZero() {
		r.add(now, map[bool]string{true: "quorum is lost", false: "quorum holds"}[lost])
	}
	if after.Resting != before.Resting {
		r.add(now, map[bool]string{true: "rests", false: "is awake"}[after.Resting])
	}
	for _, member := range after.Members {
		logged := slices.ContainsFunc(out.transitions, func(t transition) bool { return t.to == member })
		changed := slices.ContainsFunc(before.Members, func(old Member) bool {
			return old.Endpoint == member.Endpoint && describeMember(old) != describeMember(member)
		})
		if logged && member.State == Excluded && !member.Since.Equal(now) {
			r.add(now, member.Endpoint+" has the wrong Since")
		}
		if logged {
			r.add(now, member.Endpoint+" is "+describeMember(member))
		} else if changed {
			r.add(now, member.Endpoint+" stays "+describeMember(member))
		}
	}
	for _, w := range out.warnings.Raised {
		r.add(now, fmt.Sprintf("warning %s: %s", w.Cause, w.Detail))
	}
	for _, w := range before.Warnings {
		if !slices.Contains(after.Warnings, w) {
			r.add(now, fmt.Sprintf("warning %s ends", w.Cause))
		}
	}
}

func describeLeader(l Leader) string {
	switch {
	case l.ID == 0:
		return "the leader is unknown"
	case l.Since.IsZero():
		return fmt.Sprintf("%v leads term %d", l.ID, l.Term)
	}
	return fmt.Sprintf("%v takes over in term %d", l.ID, l.Term)
}

func describeMember(m Member) string {
	text := string(m.State)
	if m.Draining {
		text += " with quorum"
	}
	if m.Unreachable {
		text += " and unreachable"
	}
	if !m.SlowPass.IsZero() {
		text += " but slow"
	}
	if m.Reason != "" {
		text += ": " + m.Reason
	}
	return text
}

func (r *transcript) String() string {
	var totals []string
	for _, call := range slices.Sorted(maps.Keys(r.counts)) {
		totals = append(totals, fmt.Sprintf("%d %s", r.counts[call], call))
	}
	lines := r.lines
	if len(totals) > 0 {
		lines = append(slices.Clone(lines), "RPCs: "+strings.Join(totals, ", "))
	}
	return strings.Join(lines, "\n")
}

func TestEveryRuleIsDocumented(t *testing.T) {
	rules, err := os.ReadFile("../docs/dev/rules.md")
	if err != nil {
		t.Fatal(err)
	}
	scripts, err := os.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, script := range scripts {
		if !strings.Contains(string(rules), "prober/testdata/"+script.Name()) {
			t.Errorf("docs/dev/rules.md has no row that links to %s", script.Name())
		}
	}
}
