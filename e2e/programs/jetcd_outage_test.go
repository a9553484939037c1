//go:build acceptance && linux

package programs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

const (
	// reportedOutage is long enough for the gateway to report that all members are down.
	reportedOutage = 10 * time.Second

	// reconnectLimit allows for gRPC's backoff, which delays the direct clients after an outage.
	reconnectLimit = 45 * time.Second
)

// jetcd 0.7.3, which ShardingSphere 5.3.0 uses, can miss the error of a stream that is refused at once, and never opens it again.
// The length of the outage decides which of the client's retries and timeouts coincide with the members' return.
func TestJetcdOutlastsAnOutageOfAllMembers(t *testing.T) {
	libraries := []library{javaLibrary(t, "jetcd-0.7.3", "QUORUMWISE_JETCD_073"), jetcd(t)}
	t.Parallel()
	for _, outage := range []time.Duration{8 * time.Second, 12 * time.Second, 20 * time.Second, 40 * time.Second} {
		t.Run(outage.String(), func(t *testing.T) { outlastOutage(t, outage, libraries) })
	}
}

func outlastOutage(t *testing.T, outage time.Duration, libraries []library) {
	const watches, leaseTTL = 200, "60"
	t.Parallel()
	s := newLibraryStage(t, jwtFlag(t, time.Hour))
	drivers := s.startDrivers(libraries...)
	for _, d := range drivers {
		for range watches {
			d.start(watchPlain, "key")
		}
		d.start(keepRenewing, leaseTTL)
	}
	for _, d := range drivers {
		d.awaitSuccess(renewals)
	}
	time.Sleep(aftermath) // These watches do not report their creation.
	s.put("key", "before")
	for _, d := range drivers {
		s.await("every watch has had an event", func() bool { return d.events.Load() == watches })
	}

	fault.KillAll(s.cluster)
	time.Sleep(outage)
	returned := time.Now()
	must(t, fault.StartAll(s.setupContext(), s.cluster))
	s.put("key", "after")
	hasRecovered := func(d *driver) bool { return d.events.Load() == 2*watches && d.count(renewals, returned) > 0 }
	deadline := time.Now().Add(reconnectLimit)
	for _, d := range drivers {
		recovered := holdsWithin(t.Context(), time.Until(deadline), func() bool { return hasRecovered(d) })
		d.expect(recovered, "%d of %d watches are dead; %d renewals", 2*watches-d.events.Load(), watches, d.count(renewals, returned))
	}
}

// jetcd repeats each due renewal twice a second, and a follower forwards at most 500 a second to a leader that is 2 ms away.
func TestJetcdKeepsManyLeasesThroughAnOutage(t *testing.T) {
	const leases, ttl, outage = 1000, time.Minute, 25 * time.Second
	lib := jetcd(t)
	t.Parallel()
	s := newLibraryStage(t, jwtFlag(t, time.Hour))
	for _, m := range s.cluster.Members() {
		must(t, s.cluster.SetPeerFault(m, cluster.Fault{Delay: time.Millisecond}))
	}
	drivers := s.startDrivers(lib)
	addLeases := func(count int) {
		for _, d := range drivers {
			for range count {
				d.start(keepRenewing, fmt.Sprint(ttl.Seconds()))
			}
		}
	}
	addLeases(leases)
	for _, d := range drivers {
		d.watch("key") // The driver begins this after its last grant.
	}
	time.Sleep(ttl / 6)

	fault.KillAll(s.cluster)
	time.Sleep(outage)
	must(t, fault.StartAll(s.setupContext(), s.cluster))
	addLeases(1)
	time.Sleep(ttl + aftermath)
	for _, d := range drivers {
		lost := 0
		for message, count := range tally(d.errorsOf(renewals)) {
			if strings.Contains(message, "lease has expired") || strings.Contains(message, "lease not found") {
				lost += count
			}
		}
		recent := d.count(renewals, time.Now().Add(-ttl/2))
		d.expect(lost == 0 && recent > leases, "%d of %d leases are lost; %d renewals in the last %v", lost, leases+1, recent, ttl/2)
	}
}

func TestJetcdWatchReportsAnOutageOnlyIfItRequiresALeader(t *testing.T) {
	lib := jetcd(t)
	t.Parallel()
	s := newLibraryStage(t, jwtFlag(t, time.Hour))
	plain := s.startDrivers(lib)
	withLeader := s.startDrivers(library{lib.name + "-with-leader", lib.command})
	for _, d := range plain {
		d.watch("key")
	}
	for _, d := range withLeader {
		d.start(watchWithLeader, "key")
		s.await(d.name+" has its watch", func() bool { return d.created.Load() > 0 })
	}

	fault.KillAll(s.cluster)
	time.Sleep(reportedOutage)
	for _, d := range withLeader {
		errs := d.errorsOf(changes)
		d.expect(len(errs) > 0, "%d errors during the outage %v", len(errs), tally(errs))
	}
	must(t, fault.StartAll(s.setupContext(), s.cluster))
	for _, d := range withLeader {
		// jetcd completes the watch if a member has no leader yet. The driver's next watch would miss an earlier change.
		holdsWithin(t.Context(), reconnectLimit, func() bool { return d.created.Load() > 1 })
	}
	s.put("key", "")
	for _, d := range slices.Concat(plain, withLeader) {
		d.expectEvents(1)
	}
	for _, d := range plain {
		errs := d.errorsOf(changes)
		d.expect(len(errs) == 0, "%d errors %v", len(errs), tally(errs))
	}
}

// With etcdutl's defaults, a restore takes the revision back. A quiet watch that resumed from the last revision before the
// outage would wait in the future of the restored cluster, without events and without an error.
func TestJetcdQuietWatchOutlastsARestore(t *testing.T) {
	const lostRevisions, events = 100, 10
	lib := jetcd(t)
	t.Parallel()
	s := newLibraryStage(t, jwtFlag(t, time.Hour)) // After a restore, etcd would hold the direct client's simple token.
	drivers := s.startDrivers(lib)
	for _, d := range drivers {
		d.watch("key")
	}
	snapshot, err := s.cluster.Snapshot(s.setupContext())
	must(t, err)
	for range lostRevisions {
		s.put("other", "")
	}
	time.Sleep(5 * time.Second) // The gateway's revision for a quiet watch can be 4 s old, as docs/calls.md says.

	fault.KillAll(s.cluster)
	time.Sleep(reportedOutage)
	must(t, s.cluster.Restore(s.setupContext(), snapshot, cluster.RestoreOptions{}))
	for range events {
		s.put("key", "")
	}
	for _, d := range drivers {
		d.expectEvents(events)
	}
}

// expectEvents requires that a driver's only watch gets every version of its key, in order.
func (d *driver) expectEvents(want int64) {
	d.Helper()
	holdsWithin(d.Context(), reconnectLimit, func() bool { return d.events.Load() >= want })
	got, gaps := d.events.Load(), d.gaps.Load()
	d.expect(got == want && gaps == 0, "%d of %d events; %d gaps; %d completions %v", got, want, gaps, d.completed.Load(), tally(d.errorsOf(changes)))
}
