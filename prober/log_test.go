package prober

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

// logAfter makes the changes of a script, separated by semicolons, and lets the time pass. It returns
// the lines of an ordinary log without their attributes, other than the endpoint.
func (s *simulation) logAfter(changes string, d time.Duration) (lines []string) {
	for change := range strings.SplitSeq(changes, ";") {
		s.change(strings.Fields(change))
	}
	record := &transcript{start: s.now}
	s.run(d, record)
	var log strings.Builder
	brief := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.MessageKey || a.Key == "endpoint" {
			return a
		}
		return slog.Attr{}
	}
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{ReplaceAttr: brief}))
	for _, out := range record.outputs {
		out.log(s.t.Context(), logger, slog.LevelInfo)
	}
	return slices.Collect(strings.Lines(log.String()))
}

func TestOutageHidesOnlyTheLogLinesThatItExplains(t *testing.T) {
	const (
		short, long = 2 * time.Second, 7 * time.Second // Only a long outage causes a warning.
		outage      = "no etcd member has a quorum"
		resolved    = "warning resolved"
		recovery    = "etcd has a quorum again"
	)
	unknown := func(endpoint string) string { return `an etcd member is unknown" endpoint=` + endpoint }
	is := func(endpoint string, state State) string { return string(state) + `" endpoint=` + endpoint }
	type step struct {
		changes string
		lasts   time.Duration
		want    []string // A part of each line.
	}
	for name, steps := range map[string][]step{
		"a member returns without an outage": {
			{"b cut", short, []string{is("b", Unhealthy)}},
			{"b not cut", short, []string{is("b", Healthy)}},
		},
		"the cluster has a member that is no endpoint": {
			{"d not removed; c cut", short, []string{is("c", Unhealthy)}}, // This has the member list fetched.
			{"all cut", long, []string{outage, unknown("a"), unknown("b"), unknown("c")}},
		},
		"a member is excluded during the outage": {
			{"all cut", long, []string{outage}},
			{"b not cut; b learner", long, []string{is("b", Excluded)}},
		},
		"a member is excluded as the outage ends": {
			{"all down", long, []string{outage}},
			{"all not down; b learner", short, []string{recovery, is("b", Excluded), resolved}},
		},
		"the only voter stops": {
			{"b,c down; b,c,d,e removed", long, []string{is("b", Unhealthy), is("c", Unhealthy), is("b", Excluded), is("c", Excluded), "one voting member"}},
			{"a down", long, []string{outage}},
		},
		"the only member that is still an endpoint stops": {
			{"b,c down; b,c removed; d not removed", time.Minute, []string{is("b", Unhealthy), is("c", Unhealthy), is("b", Excluded), is("c", Excluded), "only one endpoint"}},
			{"a down", long, []string{unknown("a"), outage}},
		},
		"the members become unknown without an outage": {
			{"endpoints a b; a,b balancing", short, []string{unknown("a"), unknown("b")}},
		},
		"the endpoints are removed during the outage": {
			{"all cut", long, []string{outage}},
			{"endpoints", short, []string{resolved}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newSimulation(t, DefaultStallTolerance)
			sim.run(short, &transcript{})
			for _, step := range steps {
				if got := sim.logAfter(step.changes, step.lasts); !slices.EqualFunc(got, step.want, strings.Contains) {
					t.Errorf("after %q: got %q, want %q", step.changes, got, step.want)
				}
			}
		})
	}
}
