// Package slowleader is for the shim, and decides when a leader with a slow disk should hand over its leadership, and
// to which member. [History] and [Decide] are pure; [Survey] asks the other members' shims. A leader that is about to
// stop chooses among the same [Facts.Successors].
package slowleader

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
)

// CoolDown is the least time between two attempted transfers in a cluster. It bounds the harm if
// slowness follows the leadership from member to member.
const CoolDown = 5 * time.Minute

// cpuMargin is how many times longer than a ping an fsync must take for the disk to be blamed.
const cpuMargin = 4

// Verdict is the outcome of [Decide], in words for the log.
type Verdict string

// The verdicts, in the order in which they are considered.
const (
	NotLeader   Verdict = "the member does not lead"
	NotSlow     Verdict = "the disk is not persistently slow"
	Overloaded  Verdict = "the member is short of CPU, which distorts its disk latency"
	CoolingDown Verdict = "a transfer was attempted in the last 5 minutes"
	NoTarget    Verdict = "no healthy voter has a clearly faster disk"
	Transfer    Verdict = "a healthy voter has a clearly faster disk"
)

// Facts is what a shim knows when it decides.
type Facts struct {
	Self    healthsvc.State
	Samples []Sample          // of its own member, oldest first
	Peers   []healthsvc.State // of the other members whose shims answered
}

// Decide returns whether to transfer the leadership and, with [Transfer], to which peer.
//
// It transfers only if all of these conditions hold:
//
//   - The latest four samples are all from the current term, and at least 25 ms. That rules out a spike, and a cluster
//     that is settling after an election.
//   - The leader answers a ping, which needs no disk, in a quarter of that time. That rules out a CPU overload, which
//     inflates fsync times too.
//   - No shim knows of an attempt within [CoolDown]. Shims pass that time on to each other, so only a restart of all
//     at once ends the wait early.
//   - A peer is a voter, serves, and has just passed a quorum check under this leader. That rules out a learner, and a
//     draining, corrupt or lagging member.
//   - That peer's disk is known to be at least four times as fast, which rules out that all members are slow. The fastest
//     such peer is chosen.
func Decide(now time.Time, f Facts) (Verdict, healthsvc.State) {
	var none healthsvc.State
	latency := f.sustainedLatency()
	switch {
	case f.Follows():
		return NotLeader, none
	case !CouldBeSlow(latency):
		return NotSlow, none
	case f.isOverloaded(latency):
		return Overloaded, none
	case now.Sub(f.LastTransfer()) < CoolDown:
		return CoolingDown, none
	}
	for _, peer := range f.Successors() {
		if peer.Quorum && healthsvc.SlowDisk(latency, peer.DiskLatency) {
			return Transfer, peer
		}
	}
	return NoTarget, none
}

// LastTransfer returns the time of the latest attempt that any shim knows of.
func (f Facts) LastTransfer() time.Time {
	latest := f.Self.LeaderMoved
	for _, peer := range f.Peers {
		if peer.LeaderMoved.After(latest) {
			latest = peer.LeaderMoved
		}
	}
	return latest
}

// Follows reports whether another member is known to lead. A slow disk can make the Status call
// time out, so an unknown leader is left for the target to confirm.
func (f Facts) Follows() bool { return f.Self.Leader != 0 && f.Self.Leader != f.Self.Member }

// sustainedLatency is the lowest of the latest samples, so that a spike does not count. It is zero
// until there are enough samples from the current term, which lets a cluster settle after an election.
func (f Facts) sustainedLatency() time.Duration {
	samples := last(f.Samples, persistence)
	if len(samples) < persistence || samples[0].Term != f.Self.Term {
		return 0
	}
	return slices.MinFunc(samples, func(a, b Sample) int { return cmp.Compare(a.Fsync, b.Fsync) }).Fsync
}

// CouldBeSlow reports whether a perfect disk would be clearly faster.
func CouldBeSlow(latency time.Duration) bool { return healthsvc.SlowDisk(latency, time.Nanosecond) }

// isOverloaded reports whether waiting for a CPU may explain the latency. etcd times an fsync
// until its goroutine runs again, and the load would move with the leadership.
func (f Facts) isOverloaded(latency time.Duration) bool {
	return median(f.Samples, func(s Sample) time.Duration { return s.Ping }) > latency/cpuMargin
}
