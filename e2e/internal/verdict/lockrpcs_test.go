package verdict

import (
	"context"
	"io"
	"testing"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// lockRPC is a call for the lock "/a" by the contender with that number, who has a lease of its own.
func lockRPC(contender int, what load.What, from, to float64, err error) load.Record {
	worker := habit.LockRPC.Worker(contender)
	r := load.Record{Worker: worker, What: what, Begin: at(from), End: at(to), Key: "/a", Value: "lease of " + worker}
	if err != nil {
		r.Err = err.Error()
	}
	return r
}

func TestALostPlaceIsNoLossOnlyAfterAnOverlappingCallOfItsLease(t *testing.T) {
	givenUp := func(end float64) load.Record { return lockRPC(0, habit.LockGivenUp, end-1, end, nil) }
	lostPlace := func(begin float64) load.Record {
		return lockRPC(0, load.Locked, begin, begin+1, concurrency.ErrSessionExpired)
	}
	near, far := seed(draw.New, draw.Partition), seed(draw.New, draw.Partition, distant)
	for name, c := range map[string]struct {
		facts       Facts
		other, call load.Record
		isLoss      bool
	}{
		"the calls overlap":                {near, givenUp(-4), lostPlace(-4.5), false},
		"they are campaigns":               {near, givenUp(-4), lockRPC(0, load.Locked, -4.5, -3, concurrency.ErrElectionNotLeader), false},
		"there is no pause between them":   {near, givenUp(-4), lostPlace(-4), false},
		"the other call has failed":        {near, lockRPC(0, load.Locked, -5, -4, io.EOF), lostPlace(-4.5), false},
		"the clean-up has a long way":      {far, givenUp(-4), lostPlace(-3.9), false},
		"a fault holds the clean-up up":    {near, givenUp(1), lostPlace(5), false},
		"there is a pause":                 {near, givenUp(-4), lostPlace(-3.9), true},
		"the fault began later":            {near, givenUp(-1), lostPlace(1), true},
		"the other call ends later":        {near, givenUp(-2), lostPlace(-4), true},
		"it has another lease":             {near, lockRPC(1, habit.LockGivenUp, -5, -4, nil), lostPlace(-4.5), true},
		"it has lost its place too":        {near, lostPlace(-5), lostPlace(-4.5), true},
		"it is an Unlock of the last turn": {near, lockRPC(0, habit.UnlockGivenUp, -5, -4, nil), lostPlace(-4), true},
		"the error is another":             {near, givenUp(-4), lockRPC(0, load.Locked, -4.5, -3, io.EOF), true},
	} {
		app := records{c.other, c.call}
		marked := markExceptions(trial{Facts: c.facts, play: with(played(0, 0), app, app)})
		for client, app := range marked.Apps {
			if _, isLoss := loss.Of(app[1]); isLoss != c.isLoss {
				t.Errorf("%s: the record of %s is %+v, want a loss: %v", name, client, app[1], c.isLoss)
			}
		}
	}
}

func TestAReleasedLockGetsItsNextHolderInTime(t *testing.T) {
	holds := lockRPC(0, load.Locked, -1, -1, nil)
	unlocks := func(from, to float64) load.Record { return lockRPC(0, load.Unlocked, from, to, nil) }
	gets := func(from, to float64) load.Record { return lockRPC(1, load.Locked, from, to, nil) }
	givesUp := func(from, to float64) load.Record { return lockRPC(2, habit.LockGivenUp, from, to, nil) }
	for name, c := range map[string]struct {
		calls  records
		passes bool
	}{
		"it is never released":               {records{holds, givesUp(-1, 8)}, true},
		"it passes on in the fault":          {records{holds, unlocks(2, 2), gets(-1, 3.9)}, true},
		"before the Unlock has returned":     {records{holds, gets(-1, 2.1), unlocks(2, 2.2), givesUp(-1, 8)}, true},
		"an election takes part of the time": {records{holds, unlocks(0, 1), gets(-1, 2.9)}, true},
		"nobody waits at first":              {records{holds, unlocks(1, 1), gets(4, 5)}, true},
		"two wait at the same time":          {records{holds, unlocks(2, 2), givesUp(-1, 3.5), gets(-1, 3.5)}, true},
		"the run ends":                       {records{holds, unlocks(6, 6), givesUp(-1, 9)}, true},
		"it stays free until the heal":       {records{holds, unlocks(2, 2), gets(-1, 6)}, false},
		"the Unlock is slow":                 {records{holds, unlocks(2, 5), gets(-1, 5)}, false},
		"the Unlock is given up":             {records{holds, lockRPC(0, habit.UnlockGivenUp, 2, 4, nil), unlocks(4, 5), gets(-1, 5)}, false},
		"waiters only reach their deadlines": {records{holds, unlocks(2, 2), givesUp(2, 3.5), givesUp(3.6, 5)}, false},
	} {
		bad := trial{Expectation: Expectation{LockRPCs: true}, play: withElection(with(played(0, 0), c.calls, nil))}.checkHandovers()
		if (len(bad) == 0) != c.passes {
			t.Errorf("%s: got %q, want it to pass: %v", name, bad, c.passes)
		}
	}
}

func TestALostLeaderFailsNoLockRPCThatHadTime(t *testing.T) {
	for name, c := range map[string]struct {
		call  load.Record
		fails bool
	}{
		"a Lock":                       {lockRPC(0, load.Locked, -1, 1, io.EOF), true},
		"an Unlock with time to spare": {lockRPC(0, load.Unlocked, 0, 5, context.DeadlineExceeded), true},
		"an Unlock without":            {lockRPC(0, load.Unlocked, 0, 1.5, context.DeadlineExceeded), false},
	} {
		got := Judge(withElection(with(played(0, 5), records{c.call}, records{c.call})), Expectation{}, named(atLeader, simulated))
		if got.Broke(FailoverRule) != c.fails {
			t.Errorf("%s: got %v, want a finding of the failover rule: %v", name, got.Attempt, c.fails)
		}
	}
}
