package inflight

import (
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// MaxLag is more than a member that passes its checks lags the others.
const MaxLag = time.Second

// Sighting is the revision and the raft term in one response.
type Sighting struct {
	Conn                  *Conn
	Revision              int64
	Cluster, Member, Term uint64
	At                    time.Time
}

// yieldsTo counts a write or a later term as newer at the same revision, which a new lease, token or leader does not raise.
// A revision that stays lower is that of a restored cluster, or of another one.
func (s *Sighting) yieldsTo(revision int64, term uint64, wrote bool) bool {
	switch {
	case s == nil, revision > s.Revision:
		return true
	case revision == s.Revision:
		return wrote || term > s.Term
	}
	return time.Since(s.At) >= MaxLag
}

// Newest remembers which member has shown the newest revision to the calls of one policy. It is nil before the first.
type Newest struct{ atomic.Pointer[Sighting] }

// HasJustShownLaterTerm reports whether another connection than the sender of a header has shown a later raft term within
// [MaxLag]. Right after an election, its member may not count as usable yet.
func (n *Newest) HasJustShownLaterTerm(sender *Conn, header *pb.ResponseHeader) bool {
	seen, term := n.Load(), header.GetRaftTerm()
	if seen == nil || seen.Conn == sender || seen.Cluster != header.GetClusterId() {
		return false
	}
	return term != 0 && term < seen.Term && time.Since(seen.At) < MaxLag
}

// Observe takes the header of a response, which may be nil.
func (n *Newest) Observe(from *Conn, header *pb.ResponseHeader, wrote bool) {
	revision, term := header.GetRevision(), header.GetRaftTerm()
	if revision == 0 || header.GetMemberId() == 0 { // grpc-proxy makes up headers, also with future revisions.
		return
	}
	for known := n.Load(); known.yieldsTo(revision, term, wrote); known = n.Load() {
		if n.CompareAndSwap(known, &Sighting{Conn: from, Revision: revision, Cluster: header.GetClusterId(), Member: header.GetMemberId(), Term: term, At: time.Now()}) {
			return
		}
	}
}
