package route

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// A leader answers TimeToLive and renewals from its memory, without a quorum. Once it has been cut off and replaced, it calls
// the leases gone that its successor has granted, until it steps down. A follower asks the leader that it knows, so this file
// sends such calls to a follower while the client may have missed an election.

// followersForLease returns the members for a call about a lease, or nil if it is placed like any other call of its kind.
// A keepalive stream that replaces another one is exempt, because that is how a stream gets to the leader.
func (r *routes) followersForLease(now time.Time, c *inflight.Call) []candidate {
	beginsRenewals := c.Kind == rpc.Keepalive && c.Stream.Replaces == nil
	if (c.OfLease || beginsRenewals) && r.leaderMayBeReplaced(now) {
		return filter(r.calls, func(c candidate) bool { return !leads(c) })
	}
	return nil
}

// leaderMayBeReplaced reports whether neither the prober nor a response rules out that another leader has been elected.
func (r *routes) leaderMayBeReplaced(now time.Time) bool {
	isConfirmedByProber := !r.snapshot.Resting && r.snapshot.Lost.IsZero()
	if r.leader < 0 || isConfirmedByProber {
		return false
	}
	return now.Sub(r.calls[r.leader].conn.Quorum.Evidence().Shown) >= shortestElection
}

// triesAnotherFollower reports whether a TimeToLive is repeated if it gets no response although its leader stays. A follower
// forwards it in an HTTP request of its own, and so can be unable to while it passes its checks.
func triesAnotherFollower(c inflight.CallState, l leadership) bool {
	isFirstAtFollower := c.OfLease && !c.AtLeader && c.Attempt == 0
	leaderStays := l.lost.IsZero() && !c.Routed.Before(l.mayHaveChanged)
	return isFirstAtFollower && leaderStays && c.Choices > 1
}
