package warn

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

type warning struct{ Cause, Detail, Remedy string }

func TestLifeOfAWarning(t *testing.T) {
	type findings = []Finding[warning]
	missing := func(member string) findings {
		return findings{{Warning: warning{"missing", member + " is missing", "start it"}, Subject: member, Wait: RestartTime}}
	}
	certain := func(remedy string) findings { return findings{{Warning: warning{"missing", "it is gone", remedy}}} }
	keyed := func(key, cause string, wait time.Duration) findings {
		return findings{{Warning: warning{Cause: cause}, Key: key, Wait: wait}}
	}
	undecided := findings{{Warning: warning{Cause: "missing"}, Subject: "a", Wait: Undecided}}
	type look struct {
		second   int
		findings findings
		wantLog  string
	}
	for name, looks := range map[string][]look{
		"it outlasts a restart, and ends": {
			{0, missing("a"), ""}, {39, missing("a"), ""}, {40, missing("a"), "a is missing"}, {41, missing("a"), ""}, {42, nil, "warning resolved"},
		},
		"it ends before it is due": {{0, missing("a"), ""}, {39, nil, ""}, {40, missing("a"), ""}, {79, missing("a"), ""}},
		"a new subject waits anew": {{0, missing("a"), ""}, {30, missing("b"), ""}, {69, missing("b"), ""}, {70, missing("b"), "b is missing"}},
		"a raised one stays":       {{0, certain("start it"), "it is gone"}, {1, missing("b"), ""}, {2, nil, "warning resolved"}},
		"a new text is not logged": {{0, certain("start it"), "start it"}, {1, certain("replace it"), ""}},
		"undecided withdraws it":   {{0, missing("a"), ""}, {40, missing("a"), "a is missing"}, {41, undecided, ""}, {42, missing("a"), "a is missing"}},
		"it ends while undecided":  {{0, certain("start it"), "it is gone"}, {1, undecided, ""}, {2, nil, "warning resolved"}, {3, nil, ""}},
		"a key keeps its time":     {{0, keyed("a", "slow", RestartTime), ""}, {40, keyed("a", "gone", RestartTime), "gone"}},
		"a cause ends with its last key": {
			{0, keyed("a", "gone", 0), "gone"}, {1, append(keyed("a", "gone", 0), keyed("b", "gone", 0)...), "gone"}, {2, keyed("b", "gone", 0), ""},
			{3, append(keyed("a", "gone", 0), keyed("b", "gone", 0)...), "gone"}, {4, nil, "warning resolved"},
		},
		"undecided time counts": {{0, undecided, ""}, {100, undecided, ""}, {101, missing("a"), "a is missing"}},
	} {
		var b Board[warning, string]
		for _, l := range looks {
			var log strings.Builder
			b.Update(time.Unix(int64(l.second), 0), l.findings...).Log(slog.New(slog.NewTextHandler(&log, nil)), "")
			if lines := strings.Count(log.String(), "\n"); lines != min(len(l.wantLog), 1) || !strings.Contains(log.String(), l.wantLog) {
				t.Errorf("%s: after %d s the log has %q, want %q", name, l.second, log.String(), l.wantLog)
			}
		}
	}
}

func TestFindingWithANewCauseIsRaisedWithoutAGap(t *testing.T) {
	var b Board[warning, string]
	old, next := warning{Cause: "slow"}, warning{Cause: "gone"}
	b.Update(time.Now(), Finding[warning]{Warning: old, Key: "a"})
	got := b.Update(time.Now(), Finding[warning]{Warning: next, Key: "a", Wait: RestartTime})
	if !slices.Equal(got.Ended, []warning{old}) || !slices.Equal(got.Raised, []warning{next}) {
		t.Errorf("got %+v, want %v ended and %v raised", got, old, next)
	}
}

func TestNextLookIsWhenAFindingIsDue(t *testing.T) {
	var b Board[warning, string]
	now := time.Now()
	planned := now.Add(time.Hour)
	for wait, want := range map[time.Duration]time.Time{0: planned, RestartTime: now.Add(RestartTime), Undecided: planned} {
		copied := b
		copied.Update(now, Finding[warning]{Wait: wait})
		if got := copied.NextLook(planned); !got.Equal(want) {
			t.Errorf("with a wait of %v: got %v, want %v", wait, got.Sub(now), want.Sub(now))
		}
	}
}
