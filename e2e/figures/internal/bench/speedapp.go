package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	turnLength  = 300 * time.Millisecond
	watchers    = 1000
	manyClients = 2000
)

// callKind is what a row of the speed table measures.
type callKind string

const (
	get             callKind = "Get"
	serializableGet callKind = "serializable Get"
	nearestGet      callKind = "serializable Get, WithNearest"
	put             callKind = "Put"
	txn             callKind = "Txn"
	fanOut          callKind = "Put seen by 1,000 watchers"
)

var value = strings.Repeat("v", 100)

// randomOp returns a call of this kind for one of 1,000 keys.
func (k callKind) randomOp() clientv3.Op {
	key := fmt.Sprint("/speed/", rand.IntN(1000))
	switch k {
	case serializableGet, nearestGet:
		return clientv3.OpGet(key, clientv3.WithSerializable())
	case put:
		return clientv3.OpPut(key, value)
	case txn:
		absent := clientv3.Compare(clientv3.ModRevision(key), "=", 0)
		return clientv3.OpTxn([]clientv3.Cmp{absent}, []clientv3.Op{clientv3.OpPut(key, value)}, []clientv3.Op{clientv3.OpGet(key)})
	}
	return clientv3.OpGet(key)
}

// caller makes one call and waits for its result.
type caller func(context.Context) error

func (k callKind) through(cli *clientv3.Client) caller {
	return func(ctx context.Context) error {
		_, err := cli.Do(ctx, k.randomOp())
		return err
	}
}

// speedApp is the process that compares a client with the official one and prints table rows.
type speedApp struct {
	Subject   string // load.Ours or load.Official
	Endpoints []string
	RTT       time.Duration
	Calls     []callKind
	Runs      int
	Memory    bool // measure the subject's memory instead
}

func speedMain() {
	slog.SetLogLoggerLevel(slog.LevelError)
	var app speedApp
	err := json.Unmarshal([]byte(os.Args[1]), &app)
	if err == nil {
		err = app.run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run leaves its clients open, since the process ends with it.
func (a speedApp) run() error {
	if a.Memory {
		return a.printMemory()
	}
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

func (a speedApp) compareCalls(subject, official caller) (cells []string, err error) {
	for _, concurrent := range []int{1, 64, 1000} {
		cell, err := a.compare(concurrent, subject, official)
		if err != nil {
			return nil, err
		}
		cells = append(cells, cell)
	}
	return cells, nil
}

// compare returns one cell of the table. The two callers take turns, and each goes first in every second pair.
func (a speedApp) compare(concurrent int, subject, official caller) (cell string, err error) {
	callers := [2]caller{subject, official}
	// Without a warm-up, the first turn alone would pay for connections and heap growth.
	for _, call := range callers {
		if _, err := measureTurn(turnLength/6, concurrent, call); err != nil {
			return "", err
		}
	}
	var rate, p99 []float64
	for i := range a.Runs {
		var got [2]pace
		for _, turn := range []int{i % 2, 1 - i%2} {
			if got[turn], err = measureTurn(turnLength, concurrent, callers[turn]); err != nil {
				return "", err
			}
		}
		rate = append(rate, got[0].rate/got[1].rate)
		p99 = append(p99, float64(got[0].p99)/float64(got[1].p99))
	}
	slices.Sort(rate)
	slices.Sort(p99)
	return fmt.Sprintf("%.2f (%.2f-%.2f), %.2f", rate[a.Runs/2], rate[0], rate[a.Runs-1], p99[a.Runs/2]), nil
}

// pace is how fast one turn went.
type pace struct {
	rate float64 // calls a second
	p99  time.Duration
}

func measureTurn(length time.Duration, concurrent int, call caller) (pace, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	took := make([][]time.Duration, concurrent)
	errs := make([]error, concurrent)
	began := time.Now()
	var callers sync.WaitGroup
	for i := range concurrent {
		callers.Go(func() {
			for start := began; start.Sub(began) < length && errs[i] == nil; {
				errs[i] = call(ctx)
				now := time.Now()
				took[i] = append(took[i], now.Sub(start))
				start = now
			}
		})
	}
	callers.Wait()
	all := slices.Concat(took...)
	slices.Sort(all)
	return pace{float64(len(all)) / time.Since(began).Seconds(), all[len(all)*99/100]}, cmp.Or(errs...)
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

// printMemory shows what many clients in one process need, each with a watch that it opens at once.
func (a speedApp) printMemory() error {
	var opening errgroup.Group
	opening.SetLimit(50)
	var mu sync.Mutex
	watches := map[uint64]int{} // by member
	for range manyClients {
		opening.Go(func() error {
			cli, err := a.open(a.Subject)
			if err != nil {
				return err
			}
			created := <-cli.Watch(context.Background(), "/", clientv3.WithCreatedNotify())
			mu.Lock()
			defer mu.Unlock()
			watches[created.Header.MemberId]++
			return created.Err()
		})
	}
	if err := opening.Wait(); err != nil {
		return err
	}
	time.Sleep(time.Second)
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	files, _ := os.ReadDir("/proc/self/fd") // Linux only
	busiest := slices.Max(slices.Collect(maps.Values(watches)))
	fmt.Printf("| %s | %d MB | %d | %d | %d |\n", a.Subject, (m.HeapInuse+m.StackInuse)>>20, runtime.NumGoroutine(), len(files), busiest)
	return nil
}
