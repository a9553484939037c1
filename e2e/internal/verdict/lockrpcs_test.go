package verdict

import (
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
