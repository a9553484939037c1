package load

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// callRarely is all that its client does.
func (a *app) callRarely(cli *clientv3.Client) {
	rare := a.Habits.Rare
	for n := 0; clock.Sleep(a.stop, untilMultiple(rare.Every)); n++ {
		r := Record{Worker: habit.Rare.Worker(0), What: Get, Key: a.Prefix + "rare"}
		if rare.Writes {
			r.What, r.Value = Put, fmt.Sprint("rare ", n)
		}
		a.call(r, func(ctx context.Context, r *Record) error {
			ctx, cancel := context.WithTimeout(ctx, rare.Deadline)
			defer cancel()
			return getOrPut(ctx, cli, r)
		})
	}
}

// untilMultiple makes all applications call at the same moments, however long their calls take.
func untilMultiple(interval time.Duration) time.Duration {
	return time.Until(time.Now().Truncate(interval).Add(interval))
}

func getOrPut(ctx context.Context, kv clientv3.KV, r *Record) error {
	if r.What == Get {
		resp, err := kv.Get(ctx, r.Key)
		if err == nil {
			r.found(resp)
		}
		return err
	}
	resp, err := kv.Put(ctx, r.Key, r.Value)
	if err == nil {
		r.Rev = resp.Header.Revision
	}
	return err
}
