package scenario

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
)

func TestOnlyWritesMayWaitForAStalledLeader(t *testing.T) {
	for kind, passes := range map[string]bool{"put": true, "lock": true, "get": false, "watch": false} {
		waits := judge.Summary{Longest: map[string]judge.Interruption{kind: {Kind: kind, For: 4 * time.Second}}}
		if bad := (Scenario{WritesWait: true}).checkTiming(waits, waits); (len(bad) == 0) != passes {
			t.Errorf("%s: %v, want to pass: %v", kind, bad, passes)
		}
	}
}
