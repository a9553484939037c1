package servershim

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
)

func TestSuspicionHasToOutlastARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &New(nil, healthsvc.NewServer(), Options{Logger: slog.New(slog.DiscardHandler)}).warnings
		finding, looks := healthsvc.Warning{Cause: healthsvc.CauseLateWrites}, newRetrySchedule(time.Second, prepareInterval)
		isRaisedAfter := func(d time.Duration) bool {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(peerScanInterval) {
				if looks.due() {
					looks.record(false)
					w.suspect(finding, looks)
				}
			}
			return len(w.list()) > 0
		}
		if isRaisedAfter(40 * time.Second) {
			t.Error("a restart is blamed")
		}
		time.Sleep(time.Minute) // The member is down.
		if isRaisedAfter(40 * time.Second) {
			t.Error("two restarts add up")
		}
		time.Sleep(suspicionInterval + time.Second) // The member loses its quorum for a moment.
		if !isRaisedAfter(6 * time.Second) {
			t.Error("a lasting finding is not raised")
		}
		w.clear(finding.Cause)
		if w.suspect(finding, looks); len(w.list()) > 0 {
			t.Error("the warning outlasts the finding")
		}
	})
}

func TestNewRemedyIsLogged(t *testing.T) {
	var log strings.Builder
	w := warnings{log: slog.New(slog.NewTextHandler(&log, nil)), gauge: New(nil, healthsvc.NewServer(), Options{}).warnings.gauge, boards: boards{}}
	for _, remedy := range []string{"first", "first", "second"} {
		w.set(healthsvc.Warning{Cause: healthsvc.CauseLateWrites, Remedy: remedy})
	}
	if got := log.String(); strings.Count(got, "remedy=first") != 1 || strings.Count(got, "remedy=second") != 1 {
		t.Errorf("want each remedy once, but the log has:\n%s", got)
	}
}
