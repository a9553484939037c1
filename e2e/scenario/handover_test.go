package scenario

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestVerdictOnLockRPCs(t *testing.T) {
	base := played(0, 5*time.Second)
	// turn is a hold of 100 ms that begins so long after the heal.
	turn := func(worker, lock string, after time.Duration) []load.Record {
		got := base.Healed.Add(after)
		released := got.Add(100 * time.Millisecond)
		return []load.Record{
			{Worker: worker, What: load.Locked, Begin: base.Began, End: got, Key: lock, Value: worker},
			{Worker: worker, What: load.Unlocked, Begin: released, End: released, Key: lock, Value: worker},
		}
	}
	const soon = 500 * time.Millisecond
	recovers := turn("lockrpc 0", "/a", soon)
	twoHolders := append(turn("lockrpc 0", "/a", soon), turn("lockrpc 1", "/a", soon+time.Millisecond)...)
	refused := turn("lockrpc 0", "/a", soon)[:1]
	refused[0].Err = "unavailable"
	for _, c := range []struct {
		name           string
		ours, official []load.Record
		want           Status
		late           bool
		why            string
	}{
		{"a call waits for the heal", recovers, nil, Passed, false, ""},
		{"the official client has two holders", recovers, twoHolders, Passed, false, ""},
		{"ours has two holders", twoHolders, twoHolders, Failed, false, `lockrpc 1 got "/a"`},
		{"one lock stays stuck", append(turn("campaign 0", "/b", -soon), recovers...), nil, Failed, true, `nobody got "/b" in the 1.0 s after the heal`},
		{"only the end of the run frees it", turn("lockrpc 0", "/a", 3*soon), nil, Failed, true, `nobody got "/a"`},
		{"calls only fail", refused, refused, Failed, true, `nobody got "/a"`},
	} {
		p := base
		p.Apps = map[string][]load.Record{
			load.Ours:     slices.Concat(base.Apps[load.Ours], c.ours),
			load.Official: slices.Concat(base.Apps[load.Official], c.official),
		}
		got := Scenario{LockRPCs: true}.judge(p)
		if why := fmt.Sprint(got.Why); got.Status != c.want || got.Late() != c.late || !strings.Contains(why, c.why) {
			t.Errorf("%s: %s %s, late: %v; want %s %q, late: %v", c.name, got.Status, why, got.Late(), c.want, c.why, c.late)
		}
	}
}
