package lease

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// These limits bound the memory of a stream whose member does not respond, or whose caller does not read. At a limit,
// SendMsg blocks.
const (
	// maxRenewals limits the renewals that are pending, or whose responses are unread.
	maxRenewals = 4096
	// maxMergedRenewals replaces that for a caller that repeats its renewals. It is higher, because the repetitions of a
	// blocked caller pile up in front of the gateway, where they cannot be merged. It takes about 15 MB.
	maxMergedRenewals = 1 << 16
	// maxRequests also counts the repetitions, which take 8 bytes each.
	maxRequests = 1 << 20
)

// renewal is one request to etcd.
type renewal struct {
	number   int // Renewals are numbered from zero, in the order in which the caller has asked for them.
	request  *pb.LeaseKeepAliveRequest
	response *pb.LeaseKeepAliveResponse // It is nil while the renewal is pending.
}

// backlog holds what a caller has sent until it has read the response. It has no lock, clock or I/O.
//
// clientv3 and jetcd repeat a due renewal twice a second until it is answered, and a follower forwards renewals one at a
// time. So after a stall, the repetitions alone can keep a stream busy for longer than its leases last. The backlog
// therefore *merges* a repetition into the pending renewal of its lease: etcd gets only that one.
//
// The caller still gets a response to each request, in order, because it may count them. An older quorumwise in front of
// the gateway does, and its headers are those of clientv3.
type backlog struct {
	// requests has an entry for each request of the caller, oldest first. Merged requests share their renewal.
	requests []*renewal
	// pending holds the renewals without a response, oldest first. etcd responds in that order.
	pending []*renewal
	// pendingByLease has the same renewals under their lease IDs. It is nil if requests are not merged.
	pendingByLease map[int64]*renewal
	// answered is how many renewals have had a response, and so also the number of pending[0].
	answered int
}

// newBacklog merges only the requests of a caller that repeats them. For any other caller, a response has to show that the
// lease was alive after the request, which that of an earlier renewal does not.
func newBacklog(callerRepeats bool) backlog {
	if callerRepeats {
		return backlog{pendingByLease: make(map[int64]*renewal)}
	}
	return backlog{}
}

func (b *backlog) merges() bool { return b.pendingByLease != nil }

func (b *backlog) nextNumber() int { return b.answered + len(b.pending) }

// isFull reports whether the caller has to wait before it adds a request.
func (b *backlog) isFull() bool {
	if len(b.requests) == 0 {
		return false
	}
	renewals := b.nextNumber() - b.requests[0].number
	if b.merges() {
		return renewals >= maxMergedRenewals || len(b.requests) >= maxRequests
	}
	return renewals >= maxRenewals
}

// add takes in a request, which the caller may reuse afterwards.
func (b *backlog) add(request *pb.LeaseKeepAliveRequest) {
	r := b.pendingByLease[request.GetID()]
	if r == nil {
		r = &renewal{number: b.nextNumber(), request: proto.CloneOf(request)}
		b.pending = append(b.pending, r)
	}
	if b.merges() {
		b.pendingByLease[request.GetID()] = r
	}
	b.requests = append(b.requests, r)
}

// pendingFrom returns the oldest pending renewal that has at least the given number, or nil.
func (b *backlog) pendingFrom(number int) *renewal {
	if i := max(0, number-b.answered); i < len(b.pending) {
		return b.pending[i]
	}
	return nil
}

// answer gives the oldest pending renewal its response.
func (b *backlog) answer(response *pb.LeaseKeepAliveResponse) {
	r := shift(&b.pending)
	r.response = response
	delete(b.pendingByLease, r.request.GetID())
	b.answered++
}

// takeResponse returns the response to the caller's oldest request, or nil if there is none yet.
func (b *backlog) takeResponse() *pb.LeaseKeepAliveResponse {
	if len(b.requests) == 0 || b.requests[0].response == nil {
		return nil
	}
	return shift(&b.requests).response
}

// shift removes the first renewal of a queue. It clears the entry, so that the array of a long queue keeps no old responses.
func shift(queue *[]*renewal) *renewal {
	first := (*queue)[0]
	(*queue)[0] = nil
	*queue = (*queue)[1:]
	return first
}
