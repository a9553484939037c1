package prober

import "time"

// pace is how often a shim sends heartbeats. It reports changes at once with either.
type pace int

const (
	regular pace = iota
	// sparse heartbeats are seconds apart. They cost both ends less, but do not show that the shim is reachable now.
	sparse
)

// maxRegularInterval is the longest interval of the regular pace, however many listen.
const maxRegularInterval = time.Second

// updatePaces asks for sparse heartbeats about unused members. After calls that waits a while, as more may follow.
func (m *machine) updatePaces(now time.Time) {
	for _, mem := range m.members {
		used := !m.use.followed || mem.use > Unused
		if mem.use == Busy && mem.shim.present(now) { // Every prober is busy at its start, until the use is reported.
			mem.shim.lastBusy = now
		}
		want := regular
		if !used && now.Sub(mem.shim.lastBusy) >= unusedInterval {
			want = sparse
		}
		if want == mem.shim.asked {
			continue
		}
		mem.shim.ask(now, want, m.checkDeadline(now, mem))
		if m.pending.paces == nil {
			m.pending.paces = make(map[serial]pace)
		}
		m.pending.paces[mem.serial] = want
	}
}

// ask takes in that the stream is opened anew. Its first heartbeat has to come within the deadline of a check.
func (s *shimState) ask(now time.Time, want pace, deadline time.Duration) {
	s.asked = want
	s.interval = min(s.interval, deadline) // Checks are paced by it, and must not stay rare if the shim is silent.
	if s.vouches(now) {
		s.vouchesUntil = now.Add(deadline)
	}
	if !s.silent(now) {
		s.overdue = now.Add(deadline)
	}
}

// shimWitnesses reports whether a member's heartbeat makes a round count against the others. A sparse one can be older
// than an outage or a stall of this host, so it counts only while every member in question is accused by its own shim.
func (m *machine) shimWitnesses(now time.Time, mem *member) bool {
	unexplained := func(other *member) bool {
		watched := other.use > Unused || other.shim.trusted(now) || isSuspect(other)
		explained := other.health.state == Unhealthy || other.shim.vouches(now) || other.shim.accuses(now)
		return watched && !explained
	}
	return mem.shim.vouches(now) && (mem.shim.pace == regular || !m.anyVoter(unexplained))
}

func (m *machine) anyShimWitnesses(now time.Time) bool {
	return m.anyVoter(func(mem *member) bool { return m.shimWitnesses(now, mem) })
}
