package servershim

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
)

func TestFlappingMemberTakesAFewLinesAndGetsNoFalseAllClear(t *testing.T) {
	var output strings.Builder
	states := newStateLog(slog.New(slog.NewTextHandler(&output, nil)))
	lines := func() []string { return strings.Split(strings.TrimSpace(output.String()), "\n") }
	endsInWarning := func() bool { return strings.Contains(lines()[len(lines())-1], "level=WARN") }
	var good, bad healthsvc.State
	good.Quorum = true
	bad.Reason = "no answer to a quorum check"

	now := time.Unix(1000, 0)
	const minutes = 5
	for range minutes * 60 {
		states.observe(now, bad, true)
		if !endsInWarning() {
			t.Fatalf("the log hides a fault:\n%s", &output)
		}
		states.observe(now.Add(time.Second/2), good, true)
		now = now.Add(time.Second)
	}
	if len(lines()) > stateBurst+1+2*minutes {
		t.Errorf("the log has %d lines", len(lines()))
	}
	states.observe(now.Add(stableAfter), good, false)
	if endsInWarning() {
		t.Errorf("the log lacks the recovery:\n%s", &output)
	}
}
