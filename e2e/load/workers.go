package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// A beat is a periodic write that the caller of [Start] makes on a connection that bypasses the network faults. Beats
// give the watches events to deliver, and show when the cluster was available.
const (
	// BeatPrefix is the prefix of the beats' keys, which the applications watch.
	BeatPrefix = "/beat/"
	// BeatEnd is the key that is written last, to mark the end of the run.
	BeatEnd = BeatPrefix + "end"
)

// FinalValue is the value that the last transaction of a run writes to [BeatEnd], [QuietKey] and [BusyKey]. A watch
// that delivers it has survived the run.
const FinalValue = "end"

// LeaseTTL is the TTL of the leases of the standard workload.
const LeaseTTL = 5 * time.Second

// key is one of a few that all workers share.
func (a *app) key() string { return a.Prefix + "shared/" + strconv.Itoa(rand.IntN(5)) }

// call makes a call and records it.
func (a *app) call(r Record, call func(context.Context, *Record) error) error {
	return a.callWithin(a.Profile.Deadline, r, call)
}

func (a *app) callWithin(timeout time.Duration, r Record, call func(context.Context, *Record) error) error {
	r.Begin = time.Now()
	ctx, cancel := context.WithTimeout(a.calls, timeout)
	defer cancel()
	err := call(ctx, &r)
	if err != nil {
		r.Err, r.Maybe = err.Error(), r.What != Get && a.maybe(err)
	}
	a.out.add(r)
	return err
}

// found takes over what a read has found.
func (r *Record) found(kvs *clientv3.GetResponse) {
	for _, kv := range kvs.Kvs {
		r.Value, r.Rev = string(kv.Value), kv.ModRevision
	}
}

func (a *app) get(i int) {
	for a.pause(a.stop, a.callInterval()) {
		a.call(Record{Worker: fmt.Sprint("get ", i), What: Get, Key: a.key()}, func(ctx context.Context, r *Record) error {
			resp, err := a.cli.Get(ctx, r.Key)
			if err == nil {
				r.found(resp)
			}
			return err
		})
	}
}

func (a *app) put(i int) {
	for n := 0; a.pause(a.stop, a.callInterval()); n++ {
		a.call(Record{Worker: fmt.Sprint("put ", i), What: Put, Key: a.key(), Value: fmt.Sprintf("put %d.%d", i, n)}, a.write)
	}
}

func (a *app) write(ctx context.Context, r *Record) error {
	resp, err := a.cli.Put(ctx, r.Key, r.Value)
	if err == nil {
		r.Rev = resp.Header.Revision
	}
	return err
}

// txn reads a key and writes it if nobody has meanwhile.
func (a *app) txn(i int) {
	for n := 0; a.pause(a.stop, a.callInterval()); n++ {
		worker, key := fmt.Sprint("txn ", i), a.key()
		var seen Record
		err := a.call(Record{Worker: worker, What: Get, Key: key}, func(ctx context.Context, r *Record) error {
			resp, err := a.cli.Get(ctx, key)
			if err == nil {
				r.found(resp)
				seen = *r
			}
			return err
		})
		if err == nil {
			a.call(Record{Worker: worker, What: Txn, Key: key, Value: fmt.Sprintf("txn %d.%d", i, n), Expect: seen.Rev}, a.compare)
		}
	}
}

// compare writes r.Value if the key's mod revision is still r.Expect, else it says what there is.
func (a *app) compare(ctx context.Context, r *Record) error {
	resp, err := a.cli.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(r.Key), "=", r.Expect)).
		Then(clientv3.OpPut(r.Key, r.Value)).
		Else(clientv3.OpGet(r.Key)).Commit()
	if err != nil {
		return err
	}
	r.Rev = resp.Header.Revision
	if !resp.Succeeded {
		r.Other, r.Value, r.Rev = true, "", 0
		r.found((*clientv3.GetResponse)(resp.Responses[0].GetResponseRange()))
	}
	return nil
}

// own writes a key that nobody else writes. What it gives up after a second it writes anew, with a newer value.
func (a *app) own(i int) {
	key, rev := fmt.Sprint(a.Prefix, "own/", i), int64(0)
	for n := 0; a.pause(a.stop, a.callInterval()); n++ {
		r := Record{Worker: fmt.Sprint("own ", i), What: Put, Key: key, Value: fmt.Sprintf("own %d.%d", i, n)}
		write := a.write
		if a.Compare {
			r.What, r.Expect, write = Txn, rev, a.compare
		}
		a.call(r, func(ctx context.Context, r *Record) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			err := write(ctx, r)
			if err == nil {
				rev = r.Rev
			}
			return err
		})
	}
}

// watch watches the beats until their end. Where its watch ends early it begins another one after the last event.
func (a *app) watch(i int, ready func()) {
	worker, next := fmt.Sprint("watch ", i), int64(0)
	tracked := a.watches.track(worker)
	defer tracked.pass()
	for first := true; first || clock.Sleep(a.stop, pace); first = false {
		ctx, cancel := context.WithCancel(a.phases.open)
		if i%2 == 1 && !a.Profile.PlainWatches {
			ctx = clientv3.WithRequireLeader(ctx)
		}
		w := clientv3.NewWatcher(a.cli) // a stream of its own
		responses := w.Watch(ctx, BeatPrefix, clientv3.WithPrefix(), clientv3.WithRev(next), clientv3.WithCreatedNotify())
		for resp := range tracked.during(a.stop, responses) {
			ready()
			if err := resp.Err(); err != nil {
				a.out.add(Record{Worker: worker, What: Event, Err: err.Error()})
				next = max(next, resp.CompactRevision)
				break
			}
			for _, ev := range resp.Events {
				next = ev.Kv.ModRevision + 1
				a.out.add(eventRecord(worker, ev))
			}
		}
		cancel()
		w.Close()
	}
	ready()
}

// lease keeps a lease, with a key that shows whether it lives. Where one is lost it begins another one.
func (a *app) lease(i int, ready func()) {
	worker, key := fmt.Sprint("lease ", i), fmt.Sprint(a.Prefix, "lease/", i)
	l := clientv3.NewLease(a.cli) // a stream of its own
	defer l.Close()
	for first := true; first || clock.Sleep(a.stop, pace); first = false {
		var id clientv3.LeaseID
		err := a.call(Record{Worker: worker, What: Granted, Key: key}, func(ctx context.Context, r *Record) error {
			grant, err := l.Grant(ctx, int64(a.Profile.TTL/time.Second))
			if err != nil {
				return err
			}
			id, r.Value = grant.ID, fmt.Sprintf("%x", grant.ID)
			_, err = a.cli.Put(ctx, key, r.Value, clientv3.WithLease(id))
			return err
		})
		if err != nil {
			continue
		}
		renewals, err := l.KeepAlive(a.stop, id)
		if err != nil {
			continue
		}
		for range renewals {
			ready()
			a.out.add(Record{Worker: worker, What: Renewed, Key: key, Value: fmt.Sprintf("%x", id)})
		}
		if a.stop.Err() == nil {
			a.out.add(Record{Worker: worker, What: Lost, Key: key, Value: fmt.Sprintf("%x", id)})
		}
	}
	ready()
}

// lock takes a lock that the other lock worker wants too, holds it for a moment and gives it back.
func (a *app) lock(i int) {
	worker := fmt.Sprint("lock ", i)
	for clock.Sleep(a.stop, pace) {
		s, err := a.newSession(a.calls)
		if err != nil {
			continue
		}
		recordLoss := sync.OnceFunc(func() {
			if a.stop.Err() == nil {
				a.out.add(Record{Worker: worker, What: Lost, Key: "session", Value: fmt.Sprintf("%x", s.Lease())})
			}
		})
		context.AfterFunc(s.Ctx(), recordLoss) // A worker that is stuck in a call loses its lease all the same.
		a.hold(worker, s)
		recordLoss()
		s.Close()
	}
}

// lockTimes returns how long a worker waits for the lock, and how long it keeps it.
func (a *app) lockTimes() (timeout, hold time.Duration) {
	if a.Habits.Contended {
		// The timeout has room for the holder's calls too.
		return 2 * a.Profile.Deadline, a.callInterval() * 3 / 2
	}
	return a.Profile.Deadline, pace / 10
}

// hold takes the lock and gives it back until the session ends. The first call without its lease shows that before its
// keepalives do.
func (a *app) hold(worker string, s *concurrency.Session) {
	m := concurrency.NewMutex(s, a.Prefix+"lock")
	r := Record{Worker: worker, Key: a.Prefix + "lock", Value: fmt.Sprintf("%x", s.Lease())}
	alive := func() bool {
		select {
		case <-s.Done():
			return false
		default:
			return true
		}
	}
	timeout, hold := a.lockTimes()
	for alive() && a.pause(a.stop, a.callInterval()) {
		if !alive() {
			return // The pause can be a long rest. A Lock with the ended session would count that loss a second time.
		}
		r.What = Locked
		err := a.callWithin(timeout, r, func(ctx context.Context, _ *Record) error { return m.Lock(ctx) })
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return
		}
		if err != nil {
			continue
		}
		time.Sleep(hold)
		r.What = Unlocked
		for alive() && a.call(r, func(ctx context.Context, _ *Record) error { return m.Unlock(ctx) }) != nil {
			time.Sleep(pace / 10) // A call that fails at once must not keep virtual time from advancing.
		}
	}
}
