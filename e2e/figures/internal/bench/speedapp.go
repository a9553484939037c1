package bench

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	turnLength = 300 * time.Millisecond
	watchers   = 1000
)

// speedApp is the process that compares a client with the official one and prints table rows.
type speedApp struct {
	Subject   string // load.Ours or load.Official
	Endpoints []string
	RTT       time.Duration
	Calls     []callKind
	Runs      int
}

func (speedApp) role() string { return "speed" }

// run leaves its clients open, since the process ends with it.
func (a speedApp) run() error {
	official, err := a.open(load.Official)
	if err != nil {
		return err
	}
	subject, err := a.open(a.Subject)
	if err != nil {
		return err
	}
	nearest, err := a.open(a.Subject, client.WithNearest())
	if err != nil {
		return err
	}
	for _, call := range a.Calls {
		cells := make([]string, 3)
		switch call {
		case fanOut:
			cells[0], err = a.compareFanOut(subject, official)
		case nearestGet:
			cells, err = a.compareCalls(call.through(nearest), call.through(official))
		default:
			cells, err = a.compareCalls(call.through(subject), call.through(official))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", call, err)
		}
		printRow(os.Stdout, append([]string{fmt.Sprint(a.RTT.Milliseconds(), " ms"), string(call)}, cells...)...)
	}
	return nil
}

func (a speedApp) open(kind string, opts ...client.Option) (*clientv3.Client, error) {
	cfg := clientv3.Config{Endpoints: a.Endpoints, Logger: zap.NewNop()}
	if kind == load.Official {
		return clientv3.New(cfg)
	}
	return client.New(cfg, opts...)
}

func (a speedApp) compareCalls(subject, reference caller) (cells []string, err error) {
	for _, concurrent := range []int{1, 64, 1000} {
		cell, err := a.compare(concurrent, subject, reference)
		if err != nil {
			return nil, err
		}
		cells = append(cells, cell)
	}
	return cells, nil
}

// compare returns one cell of the table. The two callers take turns, and each goes first in every second pair.
func (a speedApp) compare(concurrent int, subject, reference caller) (cell string, err error) {
	callers := [2]caller{subject, reference}
	// Without a warm-up, the first turn alone would pay for connections and heap growth.
	for _, call := range callers {
		if _, err := measureTurn(turnLength/6, concurrent, call); err != nil {
			return "", err
		}
	}
	var rate, p99, cpu []float64
	for i := range a.Runs {
		var got [2]pace
		for _, turn := range []int{i % 2, 1 - i%2} {
			if got[turn], err = measureTurn(turnLength, concurrent, callers[turn]); err != nil {
				return "", err
			}
		}
		rate = append(rate, got[0].rate/got[1].rate)
		p99 = append(p99, float64(got[0].p99)/float64(got[1].p99))
		cpu = append(cpu, float64(got[0].cpu)/float64(got[1].cpu))
	}
	slices.Sort(rate)
	slices.Sort(p99)
	slices.Sort(cpu)
	return fmt.Sprintf("%.2f (%.2f-%.2f), %.2f, CPU %.2f", rate[a.Runs/2], rate[0], rate[a.Runs-1], p99[a.Runs/2], cpu[a.Runs/2]), nil
}

// compareFanOut measures how soon many watchers of each client have seen a Put.
func (a speedApp) compareFanOut(subject, official *clientv3.Client) (string, error) {
	const subjectKey, officialKey = "/watched/a", "/watched/b"
	seen := make(chan struct{}, watchers)
	var opening errgroup.Group
	opening.SetLimit(50)
	for range watchers {
		opening.Go(func() error { return watchOnOwnStream(subject, subjectKey, seen) })
		opening.Go(func() error { return watchOnOwnStream(official, officialKey, seen) })
	}
	if err := opening.Wait(); err != nil {
		return "", err
	}
	putAndWait := func(key string) caller {
		return func(ctx context.Context) error {
			if _, err := official.Put(ctx, key, ""); err != nil {
				return err
			}
			for range watchers {
				select {
				case <-seen:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			return nil
		}
	}
	return a.compare(1, putAndWait(subjectKey), putAndWait(officialKey))
}

func watchOnOwnStream(cli *clientv3.Client, key string, seen chan<- struct{}) error {
	events := clientv3.NewWatcher(cli).Watch(context.Background(), key, clientv3.WithCreatedNotify())
	created := <-events
	go func() {
		for range events {
			seen <- struct{}{}
		}
	}()
	return created.Err()
}
