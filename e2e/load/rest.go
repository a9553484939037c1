package load

import (
	"context"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// pause is the time between two calls of a worker. It returns false if ctx ends first.
func (a *app) pause(ctx context.Context, d time.Duration) bool {
	return clock.Sleep(ctx, d) && a.Habits.Pace.AwaitWork(ctx)
}

// sparsePace is shorter than the shortest fault, so that each worker still has a call in every one.
const sparsePace = 250 * time.Millisecond

// callInterval is how long a standard worker pauses between two calls.
func (a *app) callInterval() time.Duration {
	if a.Habits.Sparse {
		return sparsePace
	}
	return pace
}

// recordRests lets the judge tell a rest from a wait.
func (a *app) recordRests() {
	for a.Habits.Pace.AwaitRest(a.stop) {
		began := time.Now()
		a.Habits.Pace.AwaitWork(a.stop)
		a.out.add(Record{Worker: "client", What: habit.Rested, Begin: began})
	}
}
