//go:build acceptance && linux

package programs

import (
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// observers is enough Observe streams for every member to get some.
const observers = 30

// A member that has restarted has forgotten the simple tokens, and ends an Observe stream with one without an error.
func TestJetcdObservesAfterARestart(t *testing.T) {
	lib := jetcd(t)
	t.Parallel()
	s := newLibraryStage(t)
	drivers := s.startDrivers(lib)
	for _, d := range drivers {
		d.start(keepReading, "key") // A refused read makes the direct client log in again.
	}
	s.put("election/leader", "")
	s.restart(s.others(s.leader())[0])

	for _, d := range drivers {
		d.openObservers()
		d.expectObservations(observers)
	}
}

// jetcd never reopens an Observe stream.
func TestJetcdObservesThroughACrash(t *testing.T) {
	lib := jetcd(t)
	t.Parallel()
	s := newLibraryStage(t, jwtFlag(t, time.Hour))
	drivers := s.startDrivers(lib)
	s.put("election/leader", "before")
	for _, d := range drivers {
		d.openObservers()
		s.await("every observer knows the leader", func() bool { return d.total(observations) >= observers })
	}
	for _, m := range s.cluster.Members() {
		s.crash(m)
	}
	s.put("election/leader", "after")
	for _, d := range drivers {
		d.expectObservations(2 * observers)
	}
}

func (d *driver) openObservers() {
	for range observers {
		d.start(observeElection, "election")
	}
}

func (d *driver) expectObservations(want int) {
	holdsWithin(d.Context(), patience, func() bool { return d.total(observations)+len(d.errorsOf(observations)) >= want })
	got, ends := d.total(observations), d.errorsOf(observations)
	d.expect(got == want && len(ends) == 0, "%d of %d observations; %d of %d streams ended %v", got, want, len(ends), observers, tally(ends))
}

// Only the partitioned member knows the watch's token. jetcd logs in when a read is refused, which is after the other
// members have rejected the watch.
func TestJetcdWatchMovesAfterALogin(t *testing.T) {
	lib := jetcd(t)
	t.Parallel()
	p := startPair(t, lib.program(func(d *driver) {
		d.start(keepReading, "key")
		d.watchFeed()
	}))
	p.aim(false)
	for _, m := range p.others(p.target) {
		p.restart(m)
	}
	p.setRole(false)

	_, behind := p.play((*pair).cut)
	if len(behind.losses) > 0 || len(behind.failures) > 0 {
		t.Error("through the gateway, want no loss and no failure")
	}
	// Both waits begin with the cut, and the login ends that of the reads. A read fails if that takes 5 s.
	if delay := behind.waits[changes] - behind.waits[reads]; delay > time.Second {
		t.Errorf("the watch has moved %v after the login, want at most 1 s", delay)
	}
}

// jetcd retries a call only twice, so a waiter fails if every stall shows it that its token has expired.
func TestJetcdWaitersOutlastStalls(t *testing.T) {
	const waiters, stalls = 12, 6
	const tokenLifetime, stallLength = 3 * time.Second, 1500 * time.Millisecond
	lib := jetcd(t)
	t.Parallel()
	s := newLibraryStage(t, jwtFlag(t, tokenLifetime))
	drivers := s.startDrivers(lib)
	var releases []clientv3.Op
	for _, d := range drivers {
		for i, wait := range slices.Repeat([]task{lockAndUnlock, campaignAndResign}, waiters/2) {
			queue := fmt.Sprintf("%s/%d", d.name, i)
			s.put(queue+"/holder", "")
			releases = append(releases, clientv3.OpDelete(queue+"/holder"))
			d.start(wait, queue)
		}
		s.await("every waiter is queued behind a holder", func() bool { return s.countKeys(d.name) == 2*waiters })
	}

	for i := range stalls {
		time.Sleep(tokenLifetime)
		must(t, fault.Frozen.InjectFor(t.Context(), s.cluster, s.others(s.leader())[i%2], stallLength))
	}
	for _, d := range drivers {
		if n := d.total(turns); n > 0 {
			t.Errorf("%d waiters of %s have overtaken their holders", n, d.name)
		}
	}
	s.commit(releases)
	for _, d := range drivers {
		holdsWithin(t.Context(), patience, func() bool { return d.total(turns)+len(d.errorsOf(turns)) == waiters })
		served, left := d.total(turns), s.countKeys(d.name)
		d.expect(served == waiters && left == 0, "%d of %d waiters served; %d keys left %v", served, waiters, left, tally(d.errorsOf(turns)))
	}
}

// jetcd completes a compacted watch, and does so again if the stream then ends. The driver watches anew each time.
func TestJetcdCompletesACompactedWatchOnce(t *testing.T) {
	libraries := []library{jetcd(t), oldJetcd(t)}
	t.Parallel()
	s := newLibraryStage(t)
	s.compact()
	drivers := s.startDrivers(libraries...)
	for _, d := range drivers {
		d.start(watchHistory, "key")
		s.await("the watch is compacted", func() bool { return d.completed.Load() > 0 })
	}
	time.Sleep(aftermath)
	s.put("key", "")
	time.Sleep(aftermath)
	for _, d := range drivers {
		completed, events := d.completed.Load(), d.events.Load()
		d.expect(completed == 1 && events == 1, "%d completions; %d events for one change", completed, events)
	}
}

// jetcd has a stream for each watch, and each needs a progress notification before the gateway exits.
// The test is not parallel, because that burst would disturb the timing of the others.
func TestJetcdQuietWatchesSurviveAGatewayRestart(t *testing.T) {
	const watches, batch, restarts = 2000, 100, 3
	lib := jetcd(t)
	s := newLibraryStage(t)
	drivers := s.startDrivers(lib)
	var keys []string
	var puts []clientv3.Op
	for i := range watches {
		keys = append(keys, fmt.Sprint("quiet/", i))
		puts = append(puts, clientv3.OpPut(keys[i], ""))
	}
	for some := range slices.Chunk(keys, batch) {
		s.put("other", "") // The watches begin at different revisions.
		for _, d := range drivers {
			d.watch(some...)
		}
	}

	behind := drivers[1]
	for range restarts {
		s.compact()
		time.Sleep(5 * time.Second) // The gateway's revision for a quiet watch can be 4 s old, as docs/calls.md says.
		want := behind.created.Load() + watches
		s.restartGateway()
		s.await("jetcd has resumed its watches", func() bool { return behind.created.Load() >= want })
		time.Sleep(aftermath) // etcd reports a compaction after it has created the watch.
		if behind.completed.Load() > 0 {
			break
		}
	}
	for some := range slices.Chunk(puts, batch) {
		s.commit(some)
	}
	for _, d := range drivers {
		holdsWithin(t.Context(), patience, func() bool { return d.events.Load() >= watches })
		completed, events := d.completed.Load(), d.events.Load()
		d.expect(completed == 0 && events == watches, "%d completions; %d of %d events %v", completed, events, watches, tally(d.errorsOf(changes)))
	}
}

// compact makes every revision unavailable from which an existing watch could resume.
func (s *stage) compact() {
	s.put("other", "")
	last, err := s.admin.Put(s.setupContext(), "other", "")
	must(s, err)
	_, err = s.admin.Compact(s.setupContext(), last.Header.Revision, clientv3.WithCompactPhysical())
	must(s, err)
}

func (s *stage) commit(ops []clientv3.Op) {
	_, err := s.admin.Txn(s.setupContext()).Then(ops...).Commit()
	must(s, err)
}

func (s *stage) countKeys(prefix string) int64 {
	resp, err := s.admin.Get(s.setupContext(), prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	must(s, err)
	return resp.Count
}
