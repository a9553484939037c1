//go:build acceptance && linux

package programs

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// Rust's HTTP/2 library closes a connection on which too many small frames are unread. The driver takes 1 ms per event.
// The test is not parallel, because its load would disturb the timing of the others.
func TestRustSlowReaderCatchesUp(t *testing.T) {
	// Another member sends the missed revisions in a batch. The same member has queued them one by one.
	t.Run("at another member", func(t *testing.T) { catchUpSlowly(t, 1) })
	t.Run("at the same member", func(t *testing.T) { catchUpSlowly(t, 0) })
}

// catchUpSlowly opens the gateway's watches at member 0. No client reaches etcd for 5 s, and the gateway then
// reaches only the given member.
func catchUpSlowly(t *testing.T, member int) {
	const watches, missed, interval = 20, 1000, 5 * time.Millisecond
	lib := rust(t)
	s := newLibraryStage(t)
	members := s.cluster.Members()
	drivers := s.startDrivers(lib)
	s.letReachOnly(gatewayHost, members[0])
	for _, d := range drivers {
		d.watch(slices.Repeat([]string{"key"}, watches)...)
	}
	s.put("key", "")
	for _, d := range drivers {
		s.await("every watch has a revision to resume from", func() bool { return d.events.Load() == watches })
	}
	s.letReachOnly(gatewayHost, members...)
	s.gateway.awaitHealthy()
	for _, d := range drivers {
		d.start(keepRenewing, "60")
		d.awaitSuccess(renewals)
	}

	s.letReachOnly(gatewayHost)
	s.letReachOnly(cluster.ClientHost)
	s.putSteadily("key", missed, interval)
	s.letReachOnly(gatewayHost, members[member])
	s.letReachOnly(cluster.ClientHost, members...)

	const want = watches * (1 + missed)
	for _, d := range drivers {
		holdsWithin(t.Context(), 3*patience, func() bool { return d.events.Load() >= want })
		got, ends := d.events.Load(), append(d.errorsOf(changes), d.errorsOf(renewals)...)
		d.expect(got == want && len(ends) == 0, "%d of %d events in %d responses; %d streams ended %v",
			got, want, d.responses.Load(), len(ends), tally(ends))
	}
}

// putSteadily keeps its rate even if a write takes longer than the interval.
func (s *stage) putSteadily(key string, times int, interval time.Duration) {
	ctx := s.setupContext()
	var writers sync.WaitGroup
	for i := range times {
		writers.Go(func() {
			time.Sleep(time.Duration(i) * interval)
			if _, err := s.admin.Put(ctx, key, ""); err != nil {
				s.Error(err)
			}
		})
	}
	writers.Wait()
}

// letReachOnly drops the traffic between a host and all members but the given ones.
func (s *stage) letReachOnly(host string, reachable ...*cluster.Member) {
	for _, m := range s.cluster.Members() {
		f := cluster.Fault{Drop: !slices.Contains(reachable, m)}
		must(s, s.cluster.Network().Set(host, m.Name, f))
		must(s, s.cluster.Network().Set(m.Name, host, f))
	}
}
