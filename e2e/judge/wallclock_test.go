package judge

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestWaitIncludesTheElection(t *testing.T) {
	fault := time.Unix(1000, 0)
	after := func(ms int) time.Time { return fault.Add(time.Duration(ms) * time.Millisecond) }
	p := load.Play{Fault: fault, Ended: after(2200), Beats: []time.Time{fault, after(1800), after(2000)}}
	waits := Waits([]load.Record{
		{Worker: "get 0", What: load.Get, End: after(1900)},
		{Worker: "put 0", What: load.Put, End: after(2000)},
	}, p)
	want := Wait{Kind: "put", Worker: "put 0", From: fault, For: 2 * time.Second, Leaderless: 1800 * time.Millisecond}
	if got := LongestWait(waits, ""); got != want {
		t.Errorf("longest wait = %+v, want %+v", got, want)
	}
	if got := LongestWait(waits, "get").For; got != 1900*time.Millisecond {
		t.Errorf("longest wait for a Get = %v, want 1.9s", got)
	}
}
