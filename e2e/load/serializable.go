package load

import (
	"context"
	"fmt"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/ordering"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// transfer moves one unit between two accounts. An STM reads the second one serializably, at the revision of the first.
func (a *app) transfer() {
	from, to := a.Prefix+"stm/from", a.Prefix+"stm/to"
	for a.pause(a.stop, habitPace) {
		a.call(Record{Worker: habit.STM.Worker(0), What: habit.Transferred, Key: from, Value: "0"}, func(ctx context.Context, r *Record) error {
			_, err := concurrency.NewSTM(a.cli, func(stm concurrency.STM) error {
				debit, credit := balance(stm, from), balance(stm, to)
				if sum := debit + credit; sum != 0 {
					r.Value = strconv.Itoa(sum)
				}
				stm.Put(from, strconv.Itoa(debit-1))
				stm.Put(to, strconv.Itoa(credit+1))
				return nil
			}, concurrency.WithAbortContext(ctx))
			return err
		})
	}
}

func balance(stm concurrency.STM, account string) int {
	n, _ := strconv.Atoi(stm.Get(account)) // An account that does not exist yet is empty.
	return n
}

// readInOrder follows a linearizable read with a serializable one, which package ordering repeats while it is older.
func (a *app) readInOrder() {
	for a.pause(a.stop, habitPace) {
		// The closure allows a number of repetitions in its whole life, so each pair of reads has its own.
		kv := ordering.NewKV(a.cli.KV, ordering.NewOrderViolationSwitchEndpointClosure(a.cli))
		a.call(Record{Worker: habit.Ordered.Worker(0), What: habit.ReadBack, Key: a.key(), Value: "ordered read"}, func(ctx context.Context, r *Record) error {
			first, err := kv.Get(ctx, r.Key)
			if err != nil {
				return err
			}
			second, err := kv.Get(ctx, r.Key, clientv3.WithSerializable())
			if err == nil {
				r.Expect, r.Rev = first.Header.Revision, second.Header.Revision
			}
			return err
		})
	}
}

// readAtOwnRevision asks for the revision of its latest write, which a lagging member does not have yet.
func (a *app) readAtOwnRevision() {
	worker, key := habit.Rereader.Worker(0), a.Prefix+"reread"
	for n := 0; a.pause(a.stop, habitPace); n++ {
		var written int64
		err := a.call(Record{Worker: worker, What: Put, Key: key, Value: fmt.Sprint("reread ", n)}, func(ctx context.Context, r *Record) error {
			err := a.write(ctx, r)
			written = r.Rev
			return err
		})
		if err != nil {
			continue
		}
		a.call(Record{Worker: worker, What: habit.ReadBack, Key: key, Value: "serializable read at the revision", Expect: written}, func(ctx context.Context, r *Record) error {
			resp, err := a.cli.Get(ctx, key, clientv3.WithSerializable(), clientv3.WithRev(written))
			if err == nil && len(resp.Kvs) > 0 {
				r.Rev = resp.Kvs[0].ModRevision
			}
			return err
		})
	}
}
