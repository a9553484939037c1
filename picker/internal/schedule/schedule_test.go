package schedule

import (
	"testing"
	"time"
)

func TestDeadlineThatIsAlwaysJustAheadDoesNotSpinTheLoop(t *testing.T) {
	now := time.Now()
	wake := New(now)
	if !wake.WakeIfPending(now.Add(time.Microsecond)) || wake.Next.Sub(now) != time.Millisecond {
		t.Errorf("the next step is due in %v, want a millisecond", wake.Next.Sub(now))
	}
}
