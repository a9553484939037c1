package load

import (
	"fmt"
	"sync"
)

// habitPace is slower than the pace of the standard workers, so that habits add little to the cost of a run.
const habitPace = 3 * pace

// startHabits returns when the workers of the application's habits have their connections and streams.
func (a *app) startHabits(workers *sync.WaitGroup) error {
	h := a.Habits
	if h.STM {
		workers.Go(a.transfer)
	}
	if h.Ordering {
		workers.Go(a.readInOrder)
	}
	if h.ReadBack {
		workers.Go(a.readAtOwnRevision)
	}
	if h.ReadPause > 0 {
		a.startSlowReader(workers)
	}
	if err := a.startRareCalls(workers); err != nil {
		return fmt.Errorf("start the client with rare calls: %w", err)
	}
	if err := a.startQuestions(workers); err != nil {
		return fmt.Errorf("start the client that is asked for its health: %w", err)
	}
	if h.Stubs.Header != "" {
		return a.startStubs(workers)
	}
	if h.LockRPCs {
		a.startContenders(workers)
	}
	return nil
}
