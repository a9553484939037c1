package scenario

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// finalWriteTimeout is how long watches get to deliver the final write.
const finalWriteTimeout = 5 * time.Second

// endWorkload makes the final write, ends the workload once its watches have delivered that, and gathers the store's
// history.
func (r *run) endWorkload(ctx context.Context) error {
	r.play.Beats = r.observer.stopWriting()
	if err := r.writeWatchedKeys(ctx, load.FinalValue); err != nil {
		return err
	}
	r.play.Ended = time.Now()
	if plan := r.scenario.plan; plan != nil {
		clock.Sleep(ctx, timeForDistance(*plan)) // The stop must not cancel a call that is judged.
	}
	if err := r.endApps(func(app *load.App) error { return endAfterFinalWrite(ctx, app) }); err != nil {
		return err
	}
	leader, err := r.Cluster.Leader(ctx)
	if err != nil {
		return err
	}
	r.play.History, err = r.observer.historyUntilNow(ctx, leader.Client())
	r.observer.close() // After a restore, it would log in again and again to resume its watch.
	r.observer = nil
	return err
}

// writeWatchedKeys gives every watch of the workload an event, in one transaction.
func (s *Stage) writeWatchedKeys(ctx context.Context, value string) error {
	leader, err := s.Cluster.Leader(ctx)
	if err != nil {
		return err
	}
	var puts []clientv3.Op
	for _, key := range []string{load.BeatEnd, load.QuietKey, load.BusyKey} {
		puts = append(puts, clientv3.OpPut(key, value))
	}
	_, err = leader.Client().Txn(ctx).Then(puts...).Commit()
	return err
}

// collect stops the applications, which adds the closing of their clients to the records.
func (r *run) collect(context.Context) error {
	return r.endApps(func(app *load.App) error {
		_, err := app.Stop()
		return err
	})
}

// endApps ends a phase of both applications at once, and gathers their records even if that fails.
func (r *run) endApps(end func(*load.App) error) error {
	var ending errgroup.Group
	for _, app := range r.Apps {
		ending.Go(func() error { return end(app) })
	}
	err := ending.Wait()
	r.play.Apps = map[string][]load.Record{}
	for client, app := range r.Apps {
		r.play.Apps[client] = app.Records()
	}
	return err
}

func endAfterFinalWrite(ctx context.Context, app *load.App) error {
	ctx, cancel := context.WithTimeout(ctx, finalWriteTimeout)
	defer cancel()
	for ctx.Err() == nil && !deliveredFinalWrite(app.Records()) {
		clock.Sleep(ctx, 50*time.Millisecond)
	}
	return app.EndWorkload()
}

// deliveredFinalWrite reports whether no watch that is still open waits for the final write.
func deliveredFinalWrite(records []load.Record) bool {
	done := map[string]bool{}
	for _, r := range records {
		switch r.What {
		case load.Event:
			busyEnded := r.Key == load.BusyKey && (r.Value == load.FinalValue || r.Err != "")
			done[r.Worker] = done[r.Worker] || r.Key == load.BeatEnd || busyEnded
		case load.QuietOpened, load.QuietEvent, load.QuietEnded:
			done[r.Worker+r.Key] = r.What != load.QuietOpened && (!loss.IsProgress(r) || done[r.Worker+r.Key])
		}
	}
	for _, delivered := range done {
		if !delivered {
			return false
		}
	}
	return true
}
