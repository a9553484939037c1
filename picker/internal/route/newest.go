package route

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// A client on a connection to one member never sees time go back. We spread its calls over members that lag each
// other, so we remember which has shown the newest revision. What must not be older goes there.

// maxLag is more than a member that passes its checks lags the others.
const maxLag = time.Second

// response is any of etcd's.
type response interface{ GetHeader() *pb.ResponseHeader }

// sighting is the revision in one response.
type sighting struct {
	conn     *Conn
	revision int64
	at       time.Time
}

// yieldsTo counts a write as newer at the same revision, because a new lease or token does not raise it. A revision
// that stays lower is that of a restored cluster, or of another one.
func (s *sighting) yieldsTo(revision int64, wrote bool) bool {
	switch {
	case s == nil, revision > s.revision:
		return true
	case revision == s.revision:
		return wrote
	}
	return time.Since(s.at) >= maxLag
}

// newestSighting is shared by the calls of one policy.
type newestSighting struct{ atomic.Pointer[sighting] }

func (n *newestSighting) observe(from *Conn, header *pb.ResponseHeader, wrote bool) {
	revision := header.GetRevision()
	if revision == 0 || header.GetMemberId() == 0 { // grpc-proxy makes up headers, also with future revisions.
		return
	}
	for known := n.Load(); known.yieldsTo(revision, wrote); known = n.Load() {
		if n.CompareAndSwap(known, &sighting{conn: from, revision: revision, at: time.Now()}) {
			return
		}
	}
}

// NewestRevision returns the newest revision that a caller has seen, or zero. It can be that of another cluster.
func (s *Stream) NewestRevision() int64 {
	if _, placed := s.call.latestSend(); placed.newest != nil {
		if seen := placed.newest.Load(); seen != nil {
			return seen.revision
		}
	}
	return 0
}

// mayBeAheadOfMember reports whether a read was refused for a revision that its caller may have from another member.
func (r request) mayBeAheadOfMember(err error) bool {
	return r.serializable && !r.atNewest && errors.Is(err, rpctypes.ErrGRPCFutureRev)
}

// memberAhead returns the member that has shown the newest revision, or nil if the others have had the time to catch
// up. A leader that misses its checks counts only while it answers, as a slow one does.
func (p *picker) memberAhead(now time.Time) *candidate {
	seen := p.newest.Load()
	if seen == nil || now.Sub(seen.at) >= maxLag {
		return nil
	}
	showed := func(c candidate) bool { return c.conn == seen.conn }
	if i := slices.IndexFunc(p.leaders, showed); i >= 0 && now.Sub(seen.at) < firstSilence {
		return &p.leaders[i]
	}
	if i := slices.IndexFunc(p.calls, showed); i >= 0 && !leaderMayBeLost(p.snapshot) {
		return &p.calls[i]
	}
	return nil
}
