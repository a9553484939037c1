package load

import (
	"bytes"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// startSlowReader watches the beats on a stream of its own. It does not reopen a watch that has ended.
func (a *app) startSlowReader() {
	from := BeatPrefix
	if a.Profile.OutsideWatch {
		from = "." // The watch then needs the permission for keys outside "/".
	}
	watcher := clientv3.NewWatcher(a.cli)
	responses := watcher.Watch(a.phases.open, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(BeatPrefix)))
	a.lasting.Go(func() {
		defer watcher.Close()
		a.readSlowly(responses)
	})
}

// readSlowly reads for a second after each pause, which is enough to catch up.
func (a *app) readSlowly(responses clientv3.WatchChan) {
	worker, reason, resumed := habit.SlowReader.Worker(0), habit.ClosedSilently, time.Now()
	tracked := a.watches.track(worker)
	defer tracked.pass()
	for resp := range tracked.during(a.stop, responses) {
		if err := resp.Err(); err != nil {
			reason = err.Error()
		}
		for _, ev := range resp.Events {
			if bytes.HasPrefix(ev.Kv.Key, []byte(BeatPrefix)) {
				a.out.add(eventRecord(worker, ev))
			}
		}
		if time.Since(resumed) > time.Second {
			clock.Sleep(a.stop, a.Habits.ReadPause)
			resumed = time.Now()
		}
	}
	if a.stop.Err() == nil {
		a.out.add(Record{Worker: worker, What: Event, Key: BeatPrefix, Err: reason})
	}
}

func eventRecord(worker string, ev *mvccpb.Event) Record {
	return Record{
		Worker: worker, What: Event, Key: string(ev.Kv.Key), Value: string(ev.Kv.Value),
		Rev: ev.Kv.ModRevision, Delete: ev.Type == clientv3.EventTypeDelete,
	}
}
