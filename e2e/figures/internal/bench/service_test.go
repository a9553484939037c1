package bench

import (
	"io"
	"testing"
	"time"
)

func TestSilenceCountsOnlyWatchesOnThePartitionedFollower(t *testing.T) {
	c := followerCut{member: 1, began: time.Unix(1000, 0), revision: 7}
	before := []serviceState{{Member: 1, Failed: failedCalls{Gets: 1}}, {Member: 1}, {Member: 2}, {Member: 1}}
	after := []serviceState{
		{Member: 2, Revision: 7, Delivered: c.began.Add(200 * time.Millisecond), Failed: failedCalls{Gets: 1}},
		{Member: 3, Revision: 7, Delivered: c.began.Add(400 * time.Millisecond)},
		{Member: 2, Revision: 7, Delivered: c.began, Failed: failedCalls{Gets: 2, Ready: 1}},
		{Member: 2, Revision: 7, Delivered: c.began.Add(time.Second), Writes: true, Failed: failedCalls{Puts: 3}},
	}
	want := cutRun{samples: 2, mean: 300 * time.Millisecond, longest: 400 * time.Millisecond, failed: failedCalls{Gets: 2, Puts: 3, Ready: 1}}
	if got, err := c.summarize(before, after); err != nil || got != want {
		t.Errorf("got %+v and %v, want %+v", got, err, want)
	}
	if _, err := c.summarize(before[2:], after[2:]); err == nil {
		t.Error("a run without a sample has passed")
	}
	after[0].Revision = 6
	if _, err := c.summarize(before, after); err == nil {
		t.Error("a run with a stuck watch has passed")
	}
}

func TestServiceLimitsHoldUnlessTheMachineIsSaturated(t *testing.T) {
	// The official services make one call a second each, and cost a tenth of a core.
	cost := func(factor float64, use machineUse) []serviceCost {
		official := effort{elapsed: 10 * time.Second, requests: 10 * countedServices, etcdCPU: time.Second}
		ours := effort{elapsed: time.Second, requests: factor * countedServices, etcdCPU: time.Duration(factor) * time.Second / 10, machine: use}
		return []serviceCost{{ours, official}}
	}
	calls, cpu := serviceCallsRow{maxAdded: 2}, serviceCPURow{maxRatio: 2}
	cut := serviceCutRow{maxMean: 350 * time.Millisecond, maxLongest: time.Second}
	for _, test := range []struct {
		name  string
		err   error
		fails bool
	}{
		{"calls at the limit", calls.print(io.Discard, cost(3, 0.5)), false},
		{"calls above it", calls.print(io.Discard, cost(4, 0.5)), true},
		{"saturated calls", calls.print(io.Discard, cost(4, 0.9)), false},
		{"CPU at the limit", cpu.print(io.Discard, cost(2, 0.5)), false},
		{"CPU above it", cpu.print(io.Discard, cost(3, 0.5)), true},
		{"saturated CPU", cpu.print(io.Discard, cost(3, 0.9)), false},
		{"CPU with shims", serviceCPURow{serviceSetup: withShims}.print(io.Discard, cost(3, 0.5)), false},
		{"silence at the limit", cut.print(io.Discard, []cutRun{{mean: cut.maxMean, longest: cut.maxLongest}}), false},
		{"silence above it", cut.print(io.Discard, []cutRun{{mean: time.Second}}), true},
		{"saturated silence", cut.print(io.Discard, []cutRun{{mean: time.Second, machine: 0.9}}), false},
		{"a failed call in one of three runs", cut.print(io.Discard, []cutRun{{}, {}, {failed: failedCalls{Ready: 1}}}), true},
		{"a failed write", cut.print(io.Discard, []cutRun{{failed: failedCalls{Puts: 1}}}), true},
		{"a long silence in one of three runs", cut.print(io.Discard, []cutRun{{}, {}, {longest: 3 * time.Second}}), true},
	} {
		if (test.err != nil) != test.fails {
			t.Errorf("%s: error = %v, want failure %v", test.name, test.err, test.fails)
		}
	}
}
