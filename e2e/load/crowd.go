package load

import (
	"bytes"
	"fmt"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// BusyKey is a frequently changing key, which up to three of the watches of a [Profile] watch. The caller of [Start]
// writes it throughout the run, and finally in the same transaction as [BeatEnd]. Trailing spaces in its values are not
// recorded.
const BusyKey = busyPrefix + "key"

const busyPrefix = "/busy/"

// crowd opens the profile's watches on one stream. The first, the middle and the last one are busy,
// and show when the stream delivers. The others are quiet. None is reopened.
func (a *app) crowd(ready func()) {
	watcher, first, err := a.openCrowdAtTarget()
	if err != nil {
		a.fail(err)
		ready()
		return
	}
	defer watcher.Close()
	if a.Profile.OutsideWatch {
		watcher.Watch(a.phases.open, "outside/", clientv3.WithPrefix())
	}
	var watches sync.WaitGroup
	watches.Go(func() { a.recordBusy("watch c0", first) })
	for i, n := 1, a.Profile.Watches; i < n; i++ {
		if i == n/2 || i == n-1 {
			responses := a.crowdWatch(watcher, i, BusyKey, busyPrefix)
			watches.Go(func() { a.recordBusy(fmt.Sprint("watch c", i), responses) })
		} else {
			responses := a.crowdWatch(watcher, i, QuietKey, quietPrefix)
			watches.Go(func() { a.recordQuiet(fmt.Sprint("quiet c", i), QuietKey, responses) })
		}
	}
	ready()
	watches.Wait()
}

// openCrowdAtTarget returns a watcher whose stream is at [Profile.Target], and its first watch.
func (a *app) openCrowdAtTarget() (watcher clientv3.Watcher, first clientv3.WatchChan, err error) {
	user := a.cli.Username
	watcher, err = atMember(a.Profile.Target, func() (clientv3.Watcher, uint64, error) {
		w := clientv3.NewWatcher(a.cli)
		first = a.crowdWatch(w, 0, BusyKey, busyPrefix)
		created := <-first
		if created.Err() != nil {
			// clientv3 logs in before each stream, and a member can refuse each token that another has only just
			// issued. Without a user name, it keeps the token that it has.
			a.cli.Username = ""
			return w, 0, nil
		}
		return w, created.Header.GetMemberId(), nil
	})
	if a.cli.Username != user { // Otherwise the client may be reading it.
		a.cli.Username = user
	}
	return watcher, first, err
}

func (a *app) crowdWatch(w clientv3.Watcher, i int, key, prefix string) clientv3.WatchChan {
	opts := []clientv3.OpOption{clientv3.WithCreatedNotify()}
	if a.Profile.PrevKV {
		opts = append(opts, clientv3.WithPrevKV())
	}
	if a.Profile.Prefixes && i%2 == 0 {
		key, opts = prefix, append(opts, clientv3.WithPrefix())
	}
	return w.Watch(a.phases.open, key, opts...)
}

func (a *app) recordBusy(worker string, responses clientv3.WatchChan) {
	reason := habit.ClosedSilently
	tracked := a.watches.track(worker)
	defer tracked.pass()
	for resp := range tracked.during(a.stop, responses) {
		if err := resp.Err(); err != nil {
			reason = err.Error()
		}
		for _, ev := range resp.Events {
			a.out.add(Record{
				Worker: worker, What: Event, Key: string(ev.Kv.Key), Value: string(bytes.TrimRight(ev.Kv.Value, " ")),
				Rev: ev.Kv.ModRevision, Delete: ev.Type == clientv3.EventTypeDelete,
				Member: resp.Header.MemberId, PrevKV: a.Profile.PrevKV, PrevRev: ev.PrevKv.GetModRevision(),
			})
		}
	}
	if a.stop.Err() == nil {
		a.out.add(Record{Worker: worker, What: Event, Key: BusyKey, Err: reason})
	}
}
