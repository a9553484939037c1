package scenario

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

func TestSlowLeaderExpectations(t *testing.T) {
	fault := time.Now()
	put := func(at, latency time.Duration) load.Record {
		return load.Record{What: load.Put, Begin: fault.Add(at), End: fault.Add(at + latency)}
	}
	for _, c := range []struct {
		expect    SlowLeader
		elections int
		latency   time.Duration // after the recovery time; the healthy one is 1 ms
		want      string
	}{
		{LeaderMoves, 1, 2 * time.Millisecond, ""},
		{LeaderMoves, 1, 3 * time.Millisecond, "median Put took 3ms"},
		{LeaderMoves, 2, time.Millisecond, "changed 2 times, want 1"},
		{LeaderStays, 0, time.Second, ""},
		{LeaderStays, 1, time.Millisecond, "changed 1 times, want 0"},
		{0, 5, time.Second, ""},
	} {
		p := load.Play{Fault: fault, Healed: fault.Add(pastRecovery), Elections: c.elections, Apps: map[string][]load.Record{
			load.Ours: {put(-time.Second, time.Millisecond), put(time.Second, time.Second), put(recoveryTime+time.Second, c.latency)},
		}}
		got := strings.Join(append(c.expect.checkElections(p), c.expect.checkRecovery(p)...), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
