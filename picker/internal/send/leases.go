package send

import (
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// leasesPerGeneration bounds the memory for leases that expire, and so are never revoked, to about 2 MB.
const leasesPerGeneration = 50_000

// GeneratedLeases remembers the leases whose ID etcd has chosen, because only their grants and revocations are safe to repeat.
//
// A second grant without an ID leaves an empty lease behind, which expires. A second revocation finds no lease, because etcd
// never generates an ID twice. But a caller that chooses an ID can grant it again, and either copy of the revocation could
// then hit the new lease. A second grant of a chosen ID would be rejected, although the call has succeeded.
//
// The zero value is ready for use, and it is safe for concurrent use. With a nil one, nothing is safe to repeat.
type GeneratedLeases struct {
	mu sync.Mutex
	// When recent is full, it replaces older. A lease that is forgotten counts as one with a chosen ID.
	recent, older map[int64]struct{}
}

// message is a request or response of the caller's own type. gRPC takes no narrower one.
type message = any

// isSafeToRepeat reports whether the request is a grant or revocation that may be applied twice.
func (l *GeneratedLeases) isSafeToRepeat(request message) bool {
	if l == nil {
		return false
	}
	switch r := request.(type) {
	case *pb.LeaseGrantRequest:
		return r.GetID() == 0
	case *pb.LeaseRevokeRequest:
		return l.has(r.GetID())
	}
	return false
}

// noteRequest sees each call before it is sent. A caller can also choose an ID that etcd has once generated.
func (l *GeneratedLeases) noteRequest(request message) {
	if grant, isGrant := request.(*pb.LeaseGrantRequest); isGrant && l != nil {
		l.remove(grant.GetID())
	}
}

// noteSuccess sees each call that has succeeded.
func (l *GeneratedLeases) noteSuccess(request, reply message) {
	if !l.isSafeToRepeat(request) {
		return
	}
	if revocation, isRevocation := request.(*pb.LeaseRevokeRequest); isRevocation {
		l.remove(revocation.GetID())
	} else if granted, isDecoded := reply.(*pb.LeaseGrantResponse); isDecoded {
		l.add(granted.GetID())
	}
}

func (l *GeneratedLeases) has(id int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, isRecent := l.recent[id]
	_, isOlder := l.older[id]
	return isRecent || isOlder
}

func (l *GeneratedLeases) add(id int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.recent == nil || len(l.recent) >= leasesPerGeneration {
		l.recent, l.older = make(map[int64]struct{}), l.recent
	}
	l.recent[id] = struct{}{}
}

func (l *GeneratedLeases) remove(id int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.recent, id)
	delete(l.older, id)
}
