package verdict

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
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

func TestCheckIntervalExcusesOnlyAWaitThatNoCallReveals(t *testing.T) {
	for _, c := range []struct {
		entry  draw.Entry
		worker habit.Kind
		wait   float64
		passes bool
	}{
		{draw.New, habit.Watch, 3, true}, {draw.New, habit.Watch, 5, false}, {draw.New, habit.Get, 3, false},
		{draw.GRPCGateway, habit.Put, 3, false}, {draw.Gateway, habit.Get, 3, true},
	} {
		facts := seed(c.entry, draw.Partition)
		facts.Plan.App.CheckInterval = 2 * time.Second
		if bad := (trial{Facts: facts, play: waiting(c.worker, c.wait, c.wait)}).checkTiming(); (len(bad) == 0) != c.passes {
			t.Errorf("%s, and a %s waits %g s: %v, want to pass: %v", c.entry, c.worker, c.wait, bad, c.passes)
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

func TestRelayMayLoseTimeButMustLeaveAPartition(t *testing.T) {
	for _, c := range []struct {
		fault  draw.Kind
		worker habit.Kind
		passes bool
	}{{draw.Partition, habit.Get, false}, {draw.Partition, habit.Watch, true}, {draw.StallInTurn, habit.Get, true}} {
		tr := trial{Expectation: Expectation{Grey: true}, Facts: seed(draw.Gateway, c.fault, compacted), play: with(waiting(c.worker, 8, 4), records{closedAt(1)}, nil)}
		tr.play = markExceptions(tr)
		if bad := tr.checkTiming(); (len(bad) == 0) != c.passes {
			t.Errorf("%s, and a %s waits 8 s: %v, want to pass: %v", c.fault, c.worker, bad, c.passes)
		}
	}
}

func TestADeadConnectionMustBeLeft(t *testing.T) {
	for wait, want := range map[float64]int{10: 0, 16: 1} {
		if got := (trial{Expectation: Expectation{Grey: true}, Facts: seed(draw.New, draw.NATForgets), play: waiting(habit.Get, wait, 20)}).checkTiming(); len(got) != want {
			t.Errorf("a read waits %g s: got %q, want %d findings", wait, got, want)
		}
	}
}

func TestAWatchThatHasEndedEarlierDoesNotWaitOnADeadConnection(t *testing.T) {
	for end, want := range map[float64]int{-1: 0, 1: 1} {
		ended := of(habit.Watch, failure(load.Event, end, end, io.EOF))
		ended.Key = load.BusyKey
		p := with(waiting(habit.Watch, 0, 20), records{ended}, nil)
		if got := (trial{Facts: seed(draw.New, draw.NATForgets), play: p}).checkDeadConnections(); len(got) != want {
			t.Errorf("it ends at %+g s: got %q, want %d findings", end, got, want)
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
