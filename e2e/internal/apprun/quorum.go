package apprun

import (
	"context"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// observeQuorum sends linearizable reads to all members; writes would show up in the application's watches.
// The returned function stops it and returns the periods in which no member answered.
func observeQuorum(ctx context.Context, members []*cluster.Member) (stop func() [][2]time.Time) {
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	var mu sync.Mutex
	var answers []time.Time
	for _, m := range members {
		readers.Go(func() {
			for clock.Sleep(ctx, pollInterval) {
				if _, err := m.Client().Get(ctx, "quorum"); err == nil {
					mu.Lock()
					answers = append(answers, time.Now())
					mu.Unlock()
				}
			}
		})
	}
	return func() [][2]time.Time {
		cancel()
		readers.Wait()
		return judge.Leaderless(load.Play{Beats: answers, Ended: time.Now()})
	}
}
