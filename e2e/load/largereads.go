package load

import (
	"context"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

const (
	largeReadInterval = 100 * time.Millisecond
	largeReadDeadline = 5 * time.Second
)

// readLargeValue starts reads at a fixed rate. A worker that waited for each answer would never overload a narrow link.
func (a *app) readLargeValue() {
	var reading sync.WaitGroup
	defer reading.Wait()
	read := Record{Worker: habit.LargeReader.Worker(0), What: habit.ReadBack, Key: habit.LargeKey, Value: "large read"}
	for a.pause(a.stop, largeReadInterval) {
		reading.Go(func() {
			a.callWithin(largeReadDeadline, read, func(ctx context.Context, r *Record) error {
				_, err := a.cli.Get(ctx, r.Key)
				return err
			})
		})
	}
}
