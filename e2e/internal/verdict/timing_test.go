package verdict

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// waiting has a single worker in each application, which succeeds at the fault and so many seconds later.
func waiting(worker habit.Kind, ours, official float64) load.Play {
	what := map[habit.Kind]load.What{habit.Get: load.Get, habit.Put: load.Put, habit.Mutex: load.Locked, habit.Watch: load.Event}[worker]
	success := func(end float64) load.Record { return of(worker, load.Record{What: what, End: at(end)}) }
	end := at(max(ours, official) + 1)
	p := load.Play{Fault: at(0), Ended: end, Beats: []time.Time{end}}
	return with(p, records{success(0), success(ours)}, records{success(0), success(official)})
}

func TestOnlyWritesMayWaitForAStalledLeader(t *testing.T) {
	for worker, passes := range map[habit.Kind]bool{habit.Put: true, habit.Mutex: true, habit.Get: false, habit.Watch: false} {
		if bad := (trial{Expectation: Expectation{WritesWait: true}, Facts: Facts{}, play: waiting(worker, 4, 4)}).checkTiming(); (len(bad) == 0) != passes {
			t.Errorf("%s: %v, want to pass: %v", worker, bad, passes)
		}
	}
}

func TestFailoverOfAWriterCountsFromTheEndOfItsLostWrite(t *testing.T) {
	for name, c := range map[string]struct {
		worker             habit.Kind
		began, ended, next float64
		passes             bool
	}{
		"its next write follows":           {habit.Put, 0, 5, 6.5, true},
		"its next write is late":           {habit.Put, 0, 5, 7.5, false},
		"it outlasts the request timeout":  {habit.Put, 0, 10, 10, false},
		"it began when the loss was known": {habit.Put, 0.5, 5, 5, false},
		"a reader waits as long":           {habit.Get, 0, 5, 5, false},
	} {
		p := waiting(c.worker, c.next, 0)
		p.Elections = 1
		p = with(p, records{of(habit.Put, failure(load.Put, c.began, c.ended, context.DeadlineExceeded))}, nil)
		if bad := (trial{Facts: named(atLeader, simulated), play: p}).checkTiming(); (len(bad) == 0) != c.passes {
			t.Errorf("%s: %v, want to pass: %v", name, bad, c.passes)
		}
	}
}

func TestAContendedLockExcusesNoOtherWait(t *testing.T) {
	for wait, passes := range map[float64]bool{9: true, 12: false} {
		reads := waiting(habit.Get, wait, 8).Apps
		p := with(waiting(habit.Mutex, 15, 15), reads[load.Ours], reads[load.Official])
		if bad := (trial{Expectation: Expectation{Grey: true}, Facts: Facts{Contended: true}, play: p}).checkTiming(); (len(bad) == 0) != passes {
			t.Errorf("our read waits %g s, the official client's 8 s: %v, want to pass: %v", wait, bad, passes)
		}
	}
}

func TestSlowLeaderExpectations(t *testing.T) {
	fault, moves, stays := at(0), Expectation{LeaderMoves: true}, Expectation{LeaderStays: true}
	put := func(at, latency time.Duration) load.Record {
		return load.Record{What: load.Put, Begin: fault.Add(at), End: fault.Add(at + latency)}
	}
	for _, c := range []struct {
		expect    Expectation
		elections int
		latency   time.Duration // after the recovery time; the healthy one is 1 ms
		want      string
	}{
		{moves, 1, 2 * time.Millisecond, ""},
		{moves, 1, 3 * time.Millisecond, "median Put took 3ms"},
		{moves, 2, time.Millisecond, "changed 2 times, want 1"},
		{stays, 0, time.Second, ""},
		{stays, 1, time.Millisecond, "changed 1 times, want 0"},
		{Expectation{}, 5, time.Second, ""},
	} {
		p := load.Play{Fault: fault, Healed: fault.Add(time.Minute), Elections: c.elections, Apps: map[string][]load.Record{
			load.Ours: {put(-time.Second, time.Millisecond), put(time.Second, time.Second), put(RecoveryTime+time.Second, c.latency)},
		}}
		tr := trial{Expectation: c.expect, play: p}
		got := strings.Join(append(tr.checkElections(), tr.checkRecovery()...), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
