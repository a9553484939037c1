package inflight

import (
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// MaxLag is more than a member that passes its checks lags the others.
const MaxLag = time.Second

// Sighting is the revision in one response.
type Sighting struct {
	Conn     *Conn
	Revision int64
	At       time.Time
}

// yieldsTo counts a write as newer at the same revision, because a new lease or token does not raise it. A revision
// that stays lower is that of a restored cluster, or of another one.
func (s *Sighting) yieldsTo(revision int64, wrote bool) bool {
	switch {
	case s == nil, revision > s.Revision:
		return true
	case revision == s.Revision:
		return wrote
	}
	return time.Since(s.At) >= MaxLag
}

// Newest remembers which member has shown the newest revision to the calls of one policy. It is nil before the first.
type Newest struct{ atomic.Pointer[Sighting] }

// Observe takes the header of a response, which may be nil.
func (n *Newest) Observe(from *Conn, header *pb.ResponseHeader, wrote bool) {
	revision := header.GetRevision()
	if revision == 0 || header.GetMemberId() == 0 { // grpc-proxy makes up headers, also with future revisions.
		return
	}
	for known := n.Load(); known.yieldsTo(revision, wrote); known = n.Load() {
		if n.CompareAndSwap(known, &Sighting{Conn: from, Revision: revision, At: time.Now()}) {
			return
		}
	}
}
