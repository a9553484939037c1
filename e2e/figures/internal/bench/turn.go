package bench

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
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

// pace is how fast one turn went.
type pace struct {
	calls int
	rate  float64 // calls a second
	p99   time.Duration
	cpu   time.Duration // of this process, for each call
}

func measureTurn(length time.Duration, concurrent int, call caller) (pace, error) {
	ctx, cancel := context.WithTimeout(context.Background(), length+10*time.Second)
	defer cancel()
	took := make([][]time.Duration, concurrent)
	errs := make([]error, concurrent)
	cpuBefore := ownCPU()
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
	cpu := ownCPU() - cpuBefore
	all := slices.Concat(took...)
	slices.Sort(all)
	return pace{
		calls: len(all),
		rate:  float64(len(all)) / time.Since(began).Seconds(),
		p99:   all[len(all)*99/100],
		cpu:   cpu / time.Duration(len(all)),
	}, cmp.Or(errs...)
}
