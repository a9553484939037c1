package servershim

import (
	"log/slog"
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
