package route

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// A client on a connection to one member never sees time go back. We spread its calls over members that lag each
// other, so we remember which has shown the newest revision. What must not be older goes there.

// memberAhead returns the member that has shown the newest revision or has answered a write, or nil if the others have had
// [inflight.MaxLag] to catch up. This needs no knowledge of the leader. A leader that misses its checks counts only for
// firstSilence after its response, so a slow one keeps these reads and a lost one does not.
//
// It applies to the reads that have [rpc.Request.AtNewest].
func (r *routes) memberAhead(now time.Time, seen *inflight.Sighting) *candidate {
	if seen == nil || now.Sub(seen.At) >= inflight.MaxLag {
		return nil
	}
	sender := r.senderOf(seen)
	showed := func(c candidate) bool { return c.conn == sender }
	if i := slices.IndexFunc(r.leaders, showed); i >= 0 && now.Sub(seen.At) < firstSilence {
		return &r.leaders[i]
	}
	if i := slices.IndexFunc(r.calls, showed); i >= 0 && !leaderMayBeLost(r.snapshot) {
		return &r.calls[i]
	}
	return nil
}

// senderOf returns the connection of these routes to the member that has sent a response, or nil. The response may have come
// through another [group].
func (r *routes) senderOf(seen *inflight.Sighting) *inflight.Conn {
	var sender *inflight.Conn
	for _, c := range r.all {
		if c.conn == seen.Conn {
			return c.conn
		}
		mayBeSameMember := c.health.ID == 0 || uint64(c.health.ID) == seen.Member
		if sender == nil && c.conn.Address == seen.Conn.Address && mayBeSameMember {
			sender = c.conn
		}
	}
	return sender
}

// memberInLaterTerm returns a usable member that is known to be in a later raft term than a header shows, or nil. That is the
// leader, or else the member with the newest response: a gateway without a login may know no leader.
//
// A member that has caught up by snapshot reports its old term until the next write, which may be hours away. Patroni takes
// that for stale data and tries its next host, but we would choose the same member again.
func (r *routes) memberInLaterTerm(header *pb.ResponseHeader, seen *inflight.Sighting) *inflight.Conn {
	precedes := func(cluster, term uint64) bool {
		return header.GetClusterId() == cluster && header.GetRaftTerm() != 0 && header.GetRaftTerm() < term
	}
	if leader := r.snapshot.Leader; r.leader >= 0 && precedes(uint64(leader.Cluster), leader.Term) {
		return r.calls[r.leader].conn
	}
	if seen == nil || !precedes(seen.Cluster, seen.Term) {
		return nil
	}
	sender := r.senderOf(seen)
	if !slices.ContainsFunc(r.calls, func(c candidate) bool { return c.conn == sender }) {
		return nil
	}
	return sender
}
