package load

import (
	"fmt"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// QuietKey is the key of the quiet watches, which get no events during the fault. It is written once before the
// applications start and once at the end. A client that resumes such a watch from its last event asks for a revision
// that has been compacted in the meantime.
const QuietKey = quietPrefix + "key"

const quietPrefix = "/quiet/"

// quiet watches QuietKey on a stream of its own. Like most applications, it does not reopen a watch
// that has ended.
func (a *app) quiet(i int, ready func()) {
	defer ready()
	watcher := clientv3.NewWatcher(a.cli)
	defer watcher.Close()
	if a.Auth && i == 0 {
		// This keeps the client's own stream open. Otherwise each wait for the lock would open one and
		// log in, and bcrypt would saturate the CPUs that the whole cluster shares.
		watcher = a.cli.Watcher
	}
	var watches sync.WaitGroup
	watch := func(key string, opts ...clientv3.OpOption) {
		responses := watcher.Watch(a.phases.open, key, append(opts, clientv3.WithCreatedNotify())...)
		watches.Go(func() { a.recordQuiet(fmt.Sprint("quiet ", i), key, responses) })
	}
	watch(QuietKey)
	if a.QuietRanges {
		watch(quietPrefix, clientv3.WithPrefix())
	}
	ready()
	watches.Wait()
}

func (a *app) recordQuiet(worker, key string, responses clientv3.WatchChan) {
	tracked := a.watches.track(worker + " of " + key)
	defer tracked.pass()
	for resp := range tracked.during(a.stop, responses) {
		switch {
		case resp.Err() != nil:
			a.out.add(Record{Worker: worker, What: QuietEnded, Key: key, Value: resp.Err().Error()})
		case resp.Created:
			a.out.add(Record{Worker: worker, What: QuietOpened, Key: key, Value: fmt.Sprintf("%x", resp.Header.MemberId)})
		case len(resp.Events) == 0:
			a.out.add(Record{Worker: worker, What: QuietEvent, Key: key})
		}
		for _, ev := range resp.Events {
			a.out.add(Record{Worker: worker, What: QuietEvent, Key: key, Rev: ev.Kv.ModRevision})
		}
	}
}
