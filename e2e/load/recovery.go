package load

import (
	"context"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
)

// retryInterval is the pause between two tries after the workload. It is long, because each write brings a restored
// cluster closer to the Raft index at which it stops holding old tokens.
const retryInterval = time.Second

// outliveWorkload stands by, and then carries out the recovery check. It returns when the application is to close.
func (a *app) outliveWorkload() {
	if a.phases.open.Err() != nil {
		return
	}
	a.out.add(Record{Worker: "client", What: workloadEnded})
	a.lasting.Go(a.holdSessions)
	a.lasting.Go(a.keepReading)
	<-a.phases.unchecked.Done()
	if a.phases.open.Err() == nil {
		a.startChecks()
	}
	<-a.phases.open.Done()
}

// holdSessions starts another session whenever one ends, so that a keepalive stream is in use during an event.
func (a *app) holdSessions() {
	for ctx := a.phases.unchecked; clock.Sleep(ctx, retryInterval); {
		if session, err := a.newSession(ctx); err == nil {
			<-session.Done()
		}
	}
}

// keepReading has a call under way during an event, where it may well fail.
func (a *app) keepReading() {
	for clock.Sleep(a.phases.unchecked, retryInterval) {
		ctx, cancel := context.WithTimeout(a.phases.unchecked, a.Profile.Deadline)
		_, _ = a.cli.Get(ctx, QuietKey)
		cancel()
	}
}

// newSession returns a session that ends with ctx at the latest.
func (a *app) newSession(ctx context.Context) (*concurrency.Session, error) {
	return concurrency.NewSession(a.cli, concurrency.WithContext(ctx), concurrency.WithTTL(int(a.Profile.TTL/time.Second)))
}

// check is one part of the recovery check.
type check struct {
	worker  string
	name    recovery.Check
	pending string // It is the result until try has returned.
	try     func(context.Context) error
}

// startChecks records all checks as pending before it starts any, so that no reader takes a part for the whole.
func (a *app) startChecks() {
	checks, began := a.watches.checks(), time.Now()
	for _, c := range a.callers() {
		checks = append(checks, c.checks()...)
	}
	for _, c := range checks {
		a.out.add(c.record(began, c.pending))
	}
	for _, c := range checks {
		a.lasting.Go(func() { a.tryUntilPassed(c, began) })
	}
}

func (a *app) tryUntilPassed(c check, began time.Time) {
	for ctx := a.phases.open; ctx.Err() == nil; clock.Sleep(ctx, retryInterval) {
		err := c.try(ctx)
		if err == nil {
			a.out.add(c.record(began, ""))
			return
		}
		a.out.add(c.record(began, err.Error()))
	}
}

func (c check) record(began time.Time, failure string) Record {
	return Record{Worker: c.worker, What: recovery.Checked, Key: string(c.name), Begin: began, Err: failure}
}
