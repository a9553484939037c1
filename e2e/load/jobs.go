package load

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// runJobs does one job after another, each under a lock of its own. Like most programs, it logs a failed Unlock or
// Resign and goes on. The store's history shows whether that lock stayed held.
func (a *app) runJobs() {
	for job := 0; clock.Sleep(a.stop, pace); {
		session, err := a.newSession(a.calls)
		if err != nil {
			continue
		}
		for ; session.Ctx().Err() == nil && a.stop.Err() == nil; job++ {
			a.runJob(session, job)
		}
		session.Orphan()
	}
}

func (a *app) runJob(session *concurrency.Session, job int) {
	name := fmt.Sprint(a.Prefix, "job/", job)
	mutex, election := concurrency.NewMutex(session, name), concurrency.NewElection(session, name)
	acquire, release, key := mutex.Lock, mutex.Unlock, mutex.Key
	if job%2 == 1 {
		acquire, release, key = func(ctx context.Context) error { return election.Campaign(ctx, "") }, election.Resign, election.Key
	}
	err := a.do(acquire)
	if !a.pause(a.stop, a.callInterval()) || err != nil {
		return
	}
	r := Record{Worker: "client", What: habit.Unreleased, Begin: time.Now(), Key: key()}
	if err := a.do(release); err != nil {
		r.Value = err.Error()
		a.out.add(r)
	}
}
