package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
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
		session, err := concurrency.NewSession(a.cli, concurrency.WithTTL(int(a.Profile.TTL/time.Second)))
		if err != nil {
			continue
		}
		c.contend(session.Ctx(), a.cli.ActiveConnection(), session.Lease())
		session.Close()
	}
}

// contend takes turns until the application stops, or the end of leased says that the lease is lost.
func (c contender) contend(leased context.Context, conn *grpc.ClientConn, lease clientv3.LeaseID) {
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

// takeTurns repeats a failed call with the same lease, and so with the same key, as jetcd does. The pause
// before each call lets a healthy member delete the key of the previous one.
func (c contender) takeTurns(ctx context.Context, conn *grpc.ClientConn, lease clientv3.LeaseID, r Record) {
	for c.app.pause(ctx, pace) {
		release, ok := c.acquire(ctx, conn, lease, r)
		if !ok {
			continue
		}
		c.acquired()
		clock.Sleep(ctx, holdTime)
		r.What = Unlocked
		for c.app.call(r, func(ctx context.Context, _ *Record) error { return release(ctx) }) != nil && clock.Sleep(ctx, pace) {
		}
	}
}

// acquire makes one call. It records none that the contender itself gave up, because that is how a wait for
// a held lock ends, and no loss.
func (c contender) acquire(ctx context.Context, conn *grpc.ClientConn, lease clientv3.LeaseID, r Record) (release releaseFunc, ok bool) {
	if deadline := c.app.LockDeadline; deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, deadline)
		defer cancel()
	}
	r.What, r.Begin = Locked, time.Now()
	release, err := c.service.acquire(ctx, conn, c.lock, lease)
	if err != nil {
		if gaveUp(ctx) {
			return nil, false
		}
		r.Err = err.Error()
	}
	c.app.out.add(r)
	return release, err == nil
}

// gaveUp reports whether the caller has stopped waiting. It reads the clock, because the member knows the
// deadline too, and its error can arrive before the context's timer fires.
func gaveUp(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || hasDeadline && !time.Now().Before(deadline)
}
