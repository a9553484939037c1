package bench

import (
	"context"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const beatKey = "/beat"

// startBeats writes beatKey through a member at a fixed interval. The returned function stops it and returns
// the times of the commits. Writes overlap, so one that is lost in an election does not delay the next.
func startBeats(ctx context.Context, m *cluster.Member, interval time.Duration) (stop func() []time.Time) {
	ctx, cancel := context.WithCancel(ctx)
	var writers sync.WaitGroup
	var mu sync.Mutex
	var commits []time.Time
	write := func() {
		if _, err := m.Client().Put(ctx, beatKey, ""); err == nil {
			mu.Lock()
			defer mu.Unlock()
			commits = append(commits, time.Now())
		}
	}
	writers.Go(func() {
		for clock.Sleep(ctx, interval) {
			writers.Go(write)
		}
	})
	return func() []time.Time {
		cancel()
		writers.Wait()
		return commits
	}
}
