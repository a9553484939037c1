package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

const (
	locksPerService   = 2
	contendersPerLock = 4

	// holdTime puts the heal of the usual fault in the middle of the second hold. That holder was waiting when the
	// fault began, so if the returning member deletes its key, the lock gets another holder seconds too early.
	holdTime = 5 * time.Second
)

// contender is a worker that takes one lock again and again by a [lockService].
type contender struct {
	app      *app
	service  lockService
	worker   string
	lock     string
	acquired func() // It is called each time that the contender gets the lock.
}

// startContenders returns when every lock has a holder. An application whose calls never succeed thus fails to
// start, instead of passing with nothing to judge.
func (a *app) startContenders(workers *sync.WaitGroup) {
	for _, service := range lockServices {
		for i := range locksPerService {
			untilHeld, held := context.WithCancel(a.stop)
			for j := range contendersPerLock {
				c := contender{
					app: a, service: service, acquired: held,
					worker: fmt.Sprint(service.name, " ", i*contendersPerLock+j), lock: fmt.Sprint(a.Prefix, service.name, "/", i),
				}
				workers.Go(c.run)
			}
			<-untilHeld.Done()
			held()
		}
	}
}

// run takes a new lease only when the previous one is lost.
func (c contender) run() {
	a := c.app
	for clock.Sleep(a.stop, pace) {
		session, err := a.newSession(a.calls)
		if err != nil {
			continue
		}
		c.contend(session.Ctx(), a.cli.ActiveConnection(), session.Lease())
		session.Close()
	}
}

// contend takes turns until the application stops, or the end of leased says that the lease is lost.
func (c contender) contend(leased context.Context, conn grpc.ClientConnInterface, lease clientv3.LeaseID) {
	ctx, cancel := context.WithCancel(leased)
	defer cancel()
	defer context.AfterFunc(c.app.stop, cancel)()
	r := Record{Worker: c.worker, Key: c.lock, Value: fmt.Sprintf("%x", lease)}
	c.takeTurns(ctx, conn, lease, r)
	if c.app.stop.Err() == nil {
		r.What = Lost
		c.app.out.add(r)
	}
}

// takeTurns repeats a failed call with the same lease, and so with the same key, as jetcd does.
func (c contender) takeTurns(ctx context.Context, conn grpc.ClientConnInterface, lease clientv3.LeaseID, r Record) {
	var older sync.WaitGroup // These are the calls that a newer one has replaced.
	defer older.Wait()
	for pause := pace; c.app.pause(ctx, pause); {
		newest := c.acquire(ctx, &older, func(ctx context.Context) lockCall { return c.call(ctx, conn, lease, r) })
		c.app.out.add(newest.Record)
		if pause = pace; newest.What == habit.LockGivenUp && c.app.Habits.Haste.NoPause {
			pause = 0
		}
		if newest.release == nil {
			continue
		}
		c.acquired()
		clock.Sleep(ctx, holdTime)
		older.Wait() // A call that outlived the turn could take the lock again, without anybody knowing.
		c.release(ctx, newest.release, r)
	}
}

// lockCall is a Lock or Campaign that has ended.
type lockCall struct {
	Record
	release releaseFunc // It is nil unless the call has got the lock.
}

// acquire makes one call, or with [habit.LockHaste.Overlap] a series of them, and returns the newest. The success of
// an older one is not recorded: the contender does not rely on it, and the newer one may yet give their key up.
func (c contender) acquire(ctx context.Context, older *sync.WaitGroup, call func(context.Context) lockCall) lockCall {
	overlap := c.app.Habits.Haste.Overlap
	if overlap == 0 {
		return call(ctx)
	}
	for {
		running, ended := context.WithCancel(ctx)
		result := make(chan lockCall, 1)
		go func() {
			defer ended()
			result <- call(ctx)
		}()
		if !c.app.pause(running, c.app.LockDeadline-overlap) {
			return <-result
		}
		older.Go(func() {
			if replaced := <-result; replaced.release == nil {
				c.app.out.add(replaced.Record)
			}
		})
	}
}

// call makes one Lock or Campaign. If the contender itself gives it up, the record has no error, because that is how
// a wait for a held lock ends, and no loss.
func (c contender) call(ctx context.Context, conn grpc.ClientConnInterface, lease clientv3.LeaseID, r Record) lockCall {
	if deadline := c.app.LockDeadline; deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, deadline)
		defer cancel()
	}
	r.What, r.Begin = Locked, time.Now()
	release, err := c.service.acquire(ctx, conn, c.lock, lease)
	switch {
	case err == nil:
		return lockCall{r, release}
	case gaveUp(ctx):
		r.What = habit.LockGivenUp
	default:
		r.Err = err.Error()
	}
	return lockCall{Record: r}
}

// release repeats the Unlock or Resign until it succeeds or ctx ends. It tries at least once.
func (c contender) release(ctx context.Context, release releaseFunc, r Record) {
	r.What = Unlocked
	if c.app.Habits.Haste.UnlockDeadline > 0 && c.releaseHastily(release, r) {
		return
	}
	for c.app.call(r, func(ctx context.Context, _ *Record) error { return release(ctx) }) != nil && clock.Sleep(ctx, pace) {
	}
}

// releaseHastily reports whether a call has succeeded within [habit.LockHaste.UnlockDeadline]. To reach that is no loss.
func (c contender) releaseHastily(release releaseFunc, r Record) bool {
	ctx, cancel := context.WithTimeout(c.app.calls, c.app.Habits.Haste.UnlockDeadline)
	defer cancel()
	r.Begin = time.Now()
	err := release(ctx)
	switch {
	case err == nil:
	case gaveUp(ctx):
		r.What = habit.UnlockGivenUp
	default:
		r.Err = err.Error()
	}
	c.app.out.add(r)
	return err == nil
}

// gaveUp reports whether the caller has stopped waiting. It reads the clock, because the member knows the
// deadline too, and its error can arrive before the context's timer fires.
func gaveUp(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || hasDeadline && !time.Now().Before(deadline)
}
