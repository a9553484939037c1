package scenario

import (
	"context"
	"errors"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// finalWriteTimeout is how long watches get to deliver the final write.
const finalWriteTimeout = 5 * time.Second

// collect makes the final write, stops the applications once their watches have delivered it, and
// gathers their records and the store's history.
func (r *run) collect(ctx context.Context) error {
	r.play.Beats = r.observer.stopWriting()
	leader, err := r.Cluster.Leader(ctx)
	if err != nil {
		return err
	}
	var final []clientv3.Op
	for _, key := range []string{load.BeatEnd, load.QuietKey, load.BusyKey} {
		final = append(final, clientv3.OpPut(key, load.FinalValue))
	}
	if _, err := leader.Client().Txn(ctx).Then(final...).Commit(); err != nil {
		return err
	}
	r.play.Ended = time.Now()
	if plan := r.scenario.plan; plan != nil {
		clock.Sleep(ctx, timeForDistance(*plan)) // The stop must not cancel a call that is judged.
	}
	var stopping errgroup.Group
	for _, app := range r.Apps {
		stopping.Go(func() error { return stopAfterFinalWrite(ctx, app) })
	}
	stopErr := stopping.Wait()
	r.play.Apps = map[string][]load.Record{}
	for client, app := range r.Apps {
		r.play.Apps[client] = app.Records()
	}
	r.play.History, err = r.observer.historyUntilNow(ctx, leader.Client())
	return errors.Join(stopErr, err)
}

func stopAfterFinalWrite(ctx context.Context, app *load.App) error {
	ctx, cancel := context.WithTimeout(ctx, finalWriteTimeout)
	defer cancel()
	for ctx.Err() == nil && !deliveredFinalWrite(app.Records()) {
		clock.Sleep(ctx, 50*time.Millisecond)
	}
	_, err := app.Stop()
	return err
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
