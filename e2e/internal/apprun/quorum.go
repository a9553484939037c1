package apprun

import (
	"context"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/membership"
)

// observeQuorum sends linearizable reads to all members; writes would show up in the application's watches.
// The returned function stops it and returns the periods in which no member answered.
//
// The reads carry no token, because a restored cluster would hold them. etcd denies a read only after it has reached
// the quorum, so a denial counts as an answer.
func observeQuorum(ctx context.Context, c *cluster.Cluster) (stop func() [][2]time.Time, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	var mu sync.Mutex
	var answers []time.Time
	stop = func() [][2]time.Time {
		cancel()
		readers.Wait()
		return judge.Leaderless(load.Play{Beats: answers, Ended: time.Now()})
	}
	for _, m := range c.Members() {
		cli, err := connectWithoutLogin(c, m)
		if err != nil {
			stop()
			return nil, fmt.Errorf("observe the quorum of %s: %w", m.Name, err)
		}
		readers.Go(func() {
			defer cli.Close()
			for clock.Sleep(ctx, pollInterval) {
				if _, err := cli.Get(ctx, "quorum"); err == nil || membership.IsAuthError(err) {
					mu.Lock()
					answers = append(answers, time.Now())
					mu.Unlock()
				}
			}
		})
	}
	return stop, nil
}

// connectWithoutLogin returns a client of one member that bypasses all network faults.
func connectWithoutLogin(c *cluster.Cluster, m *cluster.Member) (*clientv3.Client, error) {
	cfg := c.AdminConfig()
	cfg.Endpoints, cfg.Username, cfg.Password = m.Client().Endpoints(), "", ""
	return clientv3.New(cfg)
}
