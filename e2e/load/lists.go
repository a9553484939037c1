package load

import (
	"context"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// listAtFixedRate starts each list on time, whether or not the earlier ones have been answered.
func (a *app) listAtFixedRate() {
	var listing sync.WaitGroup
	defer listing.Wait()
	pause := a.pause
	if a.Habits.Lists.GoOnAtRest {
		pause = clock.Sleep
	}
	list := Record{Worker: habit.Lister.Worker(0), What: habit.ReadBack, Key: habit.ListPrefix, Value: "list"}
	for pause(a.stop, untilMultiple(a.Habits.Lists.Every)) {
		listing.Go(func() {
			a.callWithin(habit.ListDeadline, list, func(ctx context.Context, r *Record) error {
				_, err := a.cli.Get(ctx, r.Key, clientv3.WithPrefix())
				return err
			})
		})
	}
}
