package slowleader

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
)

// Successors returns the peers that can take over the leadership, best first.
func (f Facts) Successors() []healthsvc.State {
	fit := slices.DeleteFunc(slices.Clone(f.Peers), func(peer healthsvc.State) bool { return !isHealthyVoter(peer) || !f.leads(peer) })
	slices.SortStableFunc(fit, f.compareSuccessors)
	return fit
}

func isHealthyVoter(peer healthsvc.State) bool {
	return peer.Serving && !peer.Learner && !peer.Draining && !peer.Corrupt
}

// leads reports whether the peer follows this member in the current term.
func (f Facts) leads(peer healthsvc.State) bool {
	return peer.Leader == f.Self.Member && peer.Term == f.Self.Term
}

// compareSuccessors sorts the better peer first. Between unknown disks, the latency of the quorum checks decides,
// because a check waits until its member has synced and applied the committed entries.
func (f Facts) compareSuccessors(a, b healthsvc.State) int {
	return cmp.Or(
		cmp.Compare(quorumRank(a), quorumRank(b)),
		cmp.Compare(f.diskRank(a), f.diskRank(b)),
		cmp.Compare(a.DiskLatency, b.DiskLatency),
		cmp.Compare(a.RoundTrip, b.RoundTrip),
	)
}

// rank orders the peers in one respect. The lowest is the best.
type rank int

const (
	good rank = iota
	uncertain
	bad
)

// quorumRank prefers a peer that has just passed a quorum check. Any other may be partitioned, or only busy with writes.
func quorumRank(peer healthsvc.State) rank {
	if peer.Quorum {
		return good
	}
	return uncertain
}

// diskRank prefers a known disk to an unknown one, unless it is clearly slower than the leader's own. In a rolling restart
// the leader's can be unknown too, and is then assumed to be fast.
func (f Facts) diskRank(peer healthsvc.State) rank {
	switch {
	case peer.DiskLatency == 0:
		return uncertain
	case healthsvc.SlowDisk(peer.DiskLatency, cmp.Or(f.Self.DiskLatency, time.Nanosecond)):
		return bad
	}
	return good
}
