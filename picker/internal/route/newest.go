package route

import (
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A client on a connection to one member never sees time go back. We spread its calls over members that lag each
// other, so we remember which has shown the newest revision. What must not be older goes there.

// MinRestoreTime is less than the restore of any cluster takes.
const MinRestoreTime = time.Second

// response is any of etcd's.
type response interface{ GetHeader() *pb.ResponseHeader }

// sighting is the revision in one response.
type sighting struct {
	conn     *Conn
	revision int64
	at       time.Time
}

// isRecent reports whether the cluster still has that revision. Later, the healthy members have it too, unless a
// restore has taken it back.
func (s *sighting) isRecent() bool { return s != nil && time.Since(s.at) < MinRestoreTime }

// yieldsTo counts a write as newer at the same revision, because a new lease or token does not raise it.
func (s *sighting) yieldsTo(revision int64, wrote bool) bool {
	return s == nil || revision > s.revision || revision == s.revision && wrote || !s.isRecent()
}

// newestSighting is shared by the calls of one policy.
type newestSighting struct{ atomic.Pointer[sighting] }

func (n *newestSighting) observe(from *Conn, r response, wrote bool) {
	revision := r.GetHeader().GetRevision()
	for known := n.Load(); revision > 0 && known.yieldsTo(revision, wrote); known = n.Load() {
		if n.CompareAndSwap(known, &sighting{conn: from, revision: revision, at: time.Now()}) {
			return
		}
	}
}

// NewestRevision returns a revision that the stream's member may not have reached yet, although a caller has seen
// it. It is zero if there is none, or if it may be that of another cluster.
func (s *Stream) NewestRevision() int64 {
	_, placed := s.call.latestSend()
	if placed.newest == nil {
		return 0
	}
	if seen := placed.newest.Load(); seen.isRecent() && seen.conn.inCluster.Load() {
		return seen.revision
	}
	return 0
}

// chooseNewest falls back on the leader, which commits first.
func (p *picker) chooseNewest(now time.Time) *candidate {
	if seen := p.newest.Load(); seen != nil {
		showed := func(c candidate) bool { return c.conn == seen.conn }
		if i := slices.IndexFunc(p.calls, showed); i >= 0 {
			return &p.calls[i]
		}
		// A slow leader misses its checks, but takes the writes for as long as it answers.
		if i := slices.IndexFunc(p.leaders, showed); i >= 0 && now.Sub(seen.at) < firstSilence {
			return &p.leaders[i]
		}
	}
	return &p.calls[max(p.leader, 0)]
}
