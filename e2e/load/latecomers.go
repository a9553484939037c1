package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

const (
	// latecomerInterval lets a watch and a lease begin in most faults.
	latecomerInterval = 700 * time.Millisecond
	// commandInterval is longer, because each new client costs several handshakes.
	commandInterval = 1300 * time.Millisecond
)

// addWatches adds one watch after another to a stream that a first watch keeps open.
func (a *app) addWatches() {
	watcher := clientv3.NewWatcher(a.cli)
	defer watcher.Close()
	watcher.Watch(a.calls, QuietKey)
	for a.pause(a.stop, untilMultiple(latecomerInterval)) {
		r := Record{Worker: habit.LateWatch.Worker(0), What: habit.Exchanged, Key: QuietKey, Value: "added watch", Begin: time.Now()}
		if err := a.addWatch(watcher); err != nil {
			r.Err = err.Error()
		}
		a.out.add(r)
	}
}

// addWatch cancels the watch once it has been created. Like most programs, it sets no deadline for that.
func (a *app) addWatch(watcher clientv3.Watcher) error {
	ctx, cancel := context.WithCancel(a.calls)
	defer cancel()
	created, isOpen := <-watcher.Watch(ctx, QuietKey, clientv3.WithCreatedNotify())
	if !isOpen {
		return errors.New(habit.ClosedSilently)
	}
	return created.Err()
}

// runCommands starts new clients at a fixed rate.
func (a *app) runCommands() {
	var running sync.WaitGroup
	defer running.Wait()
	for n := 0; a.pause(a.stop, untilMultiple(commandInterval)); n++ {
		running.Go(func() { a.runCommand(n) })
	}
}

// runCommand records the creation of a client and its only write as one call.
func (a *app) runCommand(n int) {
	r := Record{Worker: habit.Command.Worker(0), What: Put, Key: a.Prefix + "command", Value: fmt.Sprint("command ", n), Begin: time.Now()}
	cli, err := a.openApart()
	if err != nil {
		r.Err = err.Error()
		a.out.add(r)
		return
	}
	defer cli.Close()
	if err := a.do(func(ctx context.Context) error { return getOrPut(ctx, cli, &r) }); err != nil {
		r.Err, r.Maybe = err.Error(), a.maybe(err)
	}
	a.out.add(r)
}
