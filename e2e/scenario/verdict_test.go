package scenario

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestOnlyWritesMayWaitForAStalledLeader(t *testing.T) {
	for kind, passes := range map[string]bool{"put": true, "lock": true, "get": false, "watch": false} {
		waits := judge.Summary{Longest: map[string]judge.Interruption{kind: {Kind: kind, For: 4 * time.Second}}}
		if bad := (Scenario{WritesWait: true}).checkTiming(waits, waits); (len(bad) == 0) != passes {
			t.Errorf("%s: %v, want to pass: %v", kind, bad, passes)
		}
	}
}

func TestAContendedLockExcusesNoOtherWait(t *testing.T) {
	lock := load.Record{Worker: "lock 0", What: load.Locked, End: second(15)}
	get := func(end int) load.Record { return load.Record{Worker: "get 0", What: load.Get, End: second(end)} }
	for end, want := range map[int]Status{9: Passed, 12: Failed} {
		p := playOf(get(end), lock)
		p.Apps[load.Official] = []load.Record{get(8), lock}
		if bad := (Scenario{Grey: true, Needs: SlowDisks}).checkOtherWaits(p); (len(bad) == 0) != (want == Passed) {
			t.Errorf("our read waits %d s, the official client's 8 s: got %v, want %s", end, bad, want)
		}
	}
}
