package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/load"
)

type watchersRow struct {
	client string
	shims  shimCount
}

func (r watchersRow) String() string { return fmt.Sprint(r.client, ", ", r.shims) }

// Watchers measures what clients with one quiet watch each cost etcd. Most of that is their progress requests, so
// run it after changing the interval in picker/internal/stream/resume/progress.go.
func Watchers(ctx context.Context, c Config) error {
	rows, err := selectRows(c.Only, []watchersRow{{client: load.Official}, {client: load.Ours, shims: 3}, {client: load.Ours}})
	if err != nil {
		return err
	}
	printHeader(c.Out, 1, fmt.Sprint(c.Clients, " idle watching clients"), "Messages to etcd a second", "CPU of the members", "CPU of the shims")
	for _, row := range rows {
		e, err := row.measure(ctx, c)
		if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		printRow(c.Out, row.String(), e.perSecond(e.messages), e.ofACore(e.etcdCPU), e.ofACore(e.shimCPU))
	}
	return nil
}

func (r watchersRow) measure(ctx context.Context, c Config) (effort, error) {
	b, err := startTestbed(ctx, c.Dir, cluster.Config{Shims: int(r.shims)})
	if err != nil {
		return effort{}, err
	}
	defer b.close()
	// The revision has to advance: only then does a quiet watch fall behind and need progress requests.
	defer startBeats(ctx, b.Members()[0], 100*time.Millisecond)()
	p, err := b.startFleet(ctx, fleet{Clients: c.Clients, StartEvery: c.startEvery(), Official: r.client == load.Official, Watch: true})
	if err != nil {
		return effort{}, err
	}
	defer p.kill()
	return b.effortFor(ctx, p, costWindow)
}
