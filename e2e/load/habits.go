package load

import (
	"cmp"
	"sync"
)

// habitPace is slower than the pace of the standard workers, so that habits add little to the cost of a run.
const habitPace = 3 * pace

// startHabits returns when the workers of the application's habits have their streams.
func (a *app) startHabits(workers *sync.WaitGroup) {
	h := a.Habits
	if h.Jobs && a.Profile.Locks {
		workers.Go(a.runJobs)
	}
	if h.STM {
		workers.Go(a.transfer)
	}
	if h.Ordering {
		workers.Go(a.readInOrder)
	}
	if h.ReadBack {
		workers.Go(a.readAtOwnRevision)
	}
	if h.LargeReadSize > 0 {
		workers.Go(a.readLargeValue)
	}
	if h.ReadPause > 0 {
		a.startSlowReader()
	}
	if a.companions.rare != nil {
		workers.Go(func() { a.callRarely(a.companions.rare) })
	}
	if a.isAsked() {
		workers.Go(func() { a.ask(cmp.Or(a.companions.idle, a.cli)) })
	}
	a.startScaledHabits(workers)
	for _, s := range a.companions.stubs {
		s.start(workers)
	}
	if h.LockRPCs && len(a.companions.stubs) == 0 {
		a.startContenders(workers)
	}
}

func (a *app) startScaledHabits(workers *sync.WaitGroup) {
	h := a.Habits
	if h.Leases.Count > 0 || h.Latecomers.Leases {
		a.startLeaseHolder(workers)
	}
	if h.Lists.Size > 0 {
		workers.Go(a.listAtFixedRate)
	}
	if h.Latecomers.Watches {
		workers.Go(a.addWatches)
	}
	if h.Latecomers.Commands {
		workers.Go(a.runCommands)
	}
}

func (a *app) isAsked() bool { return a.Habits.Health.Every > 0 && a.Client == Ours }
