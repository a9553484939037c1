package servershim

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSuspicionHasToOutlastARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s suspicion
		looks := newRetrySchedule(time.Second, prepareInterval)
		confirmedWithin := func(d time.Duration, found bool) (confirmed bool) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(peerScanInterval) {
				if looks.due() {
					looks.record(!found)
					confirmed = s.observe(time.Now(), found, looks) || confirmed
				}
			}
			return confirmed
		}
		if confirmedWithin(40*time.Second, true) {
			t.Error("a restart is blamed")
		}
		time.Sleep(time.Minute) // The member is down.
		if confirmedWithin(40*time.Second, true) {
			t.Error("two restarts add up")
		}
		if !confirmedWithin(11*time.Second, true) {
			t.Error("a lasting finding is not confirmed")
		}
		if s.observe(time.Now(), false, looks) || s.observe(time.Now(), true, looks) {
			t.Error("the confirmation outlasts the finding")
		}
	})
}
