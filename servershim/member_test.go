package servershim

import (
	"errors"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

func TestResetOfAMemberThatHasPassedIsNotBlamedOnOurCertificate(t *testing.T) {
	now := time.Unix(1000, 0)
	for checked, want := range map[time.Time]string{{}: membership.Broken, now.Add(-time.Second): "the connection breaks"} {
		m := member{checked: checked}
		if m.failed(now, membership.Report{}, errors.New("read: connection reset by peer")); m.reason() != want {
			t.Errorf("after a pass at %v: got %q, want %q", checked, m.reason(), want)
		}
	}
}
