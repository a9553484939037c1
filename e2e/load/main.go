package load

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
)

const (
	callTimeout = 5 * time.Second // as most applications have it
	pace        = 100 * time.Millisecond
	stopGrace   = 2 * time.Second // for the calls in flight at the end
)

// app is the application, in a process of its own or as goroutines of its starter.
type app struct {
	Config
	dial dialFunc     // nil: the client's default
	log  *slog.Logger // of our client; nil: its default
	out  *recorder

	cli        *clientv3.Client
	companions companions

	life context.Context         // ends when the application is killed
	stop context.Context         // ends when the workload is to finish
	fail context.CancelCauseFunc // kills the application

	// The workload's calls and sessions end with this context, while the clients stay open for the recovery check.
	calls       context.Context
	cancelCalls context.CancelFunc

	phases  phases
	watches *watchList
	lasting *sync.WaitGroup // It has the goroutines that outlast the workload.
}

// main runs the application until its standard input ends.
func main() {
	stdout := json.NewEncoder(os.Stdout)
	a := &app{out: &recorder{emit: func(r Record) { stdout.Encode(r) }}} // The reader ends this process if it goes away.
	if err := json.Unmarshal([]byte(os.Args[1]), &a.Config); err != nil {
		fatal(err)
	}
	a.prepare(context.Background())
	go a.phases.follow(os.Stdin)
	before := runtime.NumGoroutine()
	closed, err := a.run()
	if err != nil {
		fatal(err)
	}
	closed.Value = leftover(before)
	a.out.add(closed)
}

func fatal(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// prepare makes what the application's starter and its workers share. The end of life kills the application.
func (a *app) prepare(life context.Context) {
	a.Profile = cmp.Or(a.Profile, standardProfile)
	a.life, a.fail = context.WithCancelCause(life)
	a.phases = newPhases(a.life)
	a.stop = a.phases.working
	a.calls, a.cancelCalls = context.WithCancel(a.life)
	a.watches, a.lasting = &watchList{}, &sync.WaitGroup{}
}

// run goes through the phases, and returns the [Closed] record for the caller to complete. If the application is
// killed, it gives up all calls and returns an error.
func (a *app) run() (closed Record, err error) {
	defer a.fail(nil)
	if a.cli, err = a.openAtTarget(); err != nil {
		return Record{}, err
	}
	defer a.companions.close()
	if err := a.connectCompanions(); err != nil {
		return Record{}, errors.Join(err, a.cli.Close())
	}
	idle := make(chan struct{})
	go func() {
		defer close(idle)
		a.work()
	}()
	a.awaitEnd(idle)
	a.cancelCalls()
	a.outliveWorkload()
	closed = Record{Worker: "client", What: Closed, Begin: time.Now()}
	a.cli.Close()
	<-idle
	a.lasting.Wait()
	return closed, context.Cause(a.life)
}

// work starts the workers and waits for their end.
func (a *app) work() {
	var workers sync.WaitGroup
	for i := range a.Writers {
		workers.Go(func() { a.own(i) })
	}
	if a.Writers == 0 {
		a.everything(&workers)
	}
	if a.Habits.Pace != nil {
		workers.Go(a.recordRests)
	}
	workers.Wait()
}

// awaitEnd returns when the workload has ended, or its last calls are to be cancelled.
func (a *app) awaitEnd(idle <-chan struct{}) {
	<-a.stop.Done()
	var graceOver <-chan time.Time
	if a.Profile != standardProfile {
		// A client that cannot reconnect never ends the calls that sessions and locks make without a deadline.
		graceOver = time.After(stopGrace)
	}
	select {
	case <-idle:
	case <-graceOver:
	case <-a.life.Done():
	}
}

// everything starts as many workers of each kind as there are members. Streams come first and one after another,
// so that round robin has one on every member: a lease takes three picks, and one more moves on.
func (a *app) everything(workers *sync.WaitGroup) {
	n := len(a.Endpoints)
	pick := func() { a.do(func(ctx context.Context) error { _, err := a.cli.Get(ctx, "/"); return err }) }
	for range 5 * n { // until all are connected
		pick()
		time.Sleep(10 * time.Millisecond)
	}
	if a.Profile.Watches > 0 {
		ready := make(chan struct{})
		a.lasting.Go(func() { a.crowd(func() { close(ready) }) })
		<-ready
	}
	kinds := []struct {
		group *sync.WaitGroup
		run   func(i int, ready func())
	}{{workers, a.lease}, {a.lasting, a.watch}, {a.lasting, a.quiet}}
	if !a.Profile.Leases {
		kinds = kinds[1:]
	}
	for _, kind := range kinds {
		for i := range n {
			ready := make(chan struct{})
			kind.group.Go(func() { kind.run(i, sync.OnceFunc(func() { close(ready) })) })
			<-ready
			if i < n-1 && !a.Auth { // With a password, each stream's login takes this pick.
				pick()
			}
		}
	}
	if a.LockRPCs {
		a.startContenders(workers)
	}
	a.startHabits(workers)
	for i := range n {
		workers.Go(func() { a.get(i) })
		workers.Go(func() { a.put(i) })
		workers.Go(func() { a.txn(i) })
	}
	if !a.Profile.Locks {
		return
	}
	for i := range 2 {
		workers.Go(func() { a.lock(i) })
	}
}

// do makes a call with the profile's deadline.
func (a *app) do(call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(a.calls, a.Profile.Deadline)
	defer cancel()
	return call(ctx)
}

// leftover waits until as many goroutines run as before the client was made, or shows those that do.
func leftover(before int) string {
	for range 100 {
		if runtime.NumGoroutine() <= before {
			return ""
		}
		time.Sleep(20 * time.Millisecond)
	}
	buf := make([]byte, 1<<20)
	return fmt.Sprintf("%d goroutines, %d before\n%s", runtime.NumGoroutine(), before, buf[:runtime.Stack(buf, true)])
}

// recorder emits records in the order of their end, and the client's connections among them.
type recorder struct {
	mu   sync.Mutex
	emit func(Record)
}

func (r *recorder) add(rec Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if rec.End.IsZero() {
		rec.End = time.Now()
	}
	if rec.Begin.IsZero() {
		rec.Begin = rec.End
	}
	r.emit(rec)
}

func (r *recorder) option() grpc.DialOption { return grpc.WithStatsHandler(connections{r}) }

// connections records each connection of the client as it ends.
type connections struct{ out *recorder }

type connectionKey struct{}

func (connections) TagConn(ctx context.Context, info *stats.ConnTagInfo) context.Context {
	r := Record{Worker: "client", What: Disconnected, Begin: time.Now(), Value: info.RemoteAddr.String()}
	return context.WithValue(ctx, connectionKey{}, r)
}

func (c connections) HandleConn(ctx context.Context, s stats.ConnStats) {
	if _, ended := s.(*stats.ConnEnd); ended {
		c.out.add(ctx.Value(connectionKey{}).(Record))
	}
}

func (connections) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }
func (connections) HandleRPC(context.Context, stats.RPCStats)                       {}
