package lease

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// These limits bound the memory of a stream whose member does not respond, or whose caller does not read. At a limit,
// SendMsg blocks.
const (
	// maxBacklog limits the pending renewals and the unread responses together.
	maxBacklog = 4096
	// maxMergedBacklog replaces that for a caller that repeats its renewals. It is higher, because the repetitions of a
	// blocked caller pile up in front of the gateway, where they cannot be merged. It takes about 15 MB.
	maxMergedBacklog = 1 << 16
)

// renewal is one request to etcd.
type renewal struct {
	number    int // Renewals are numbered from zero, in the order in which the caller has asked for them.
	request   *pb.LeaseKeepAliveRequest
	requested time.Time
	response  *pb.LeaseKeepAliveResponse // It is nil while the renewal is pending.
	responded time.Time
}

// backlog holds what a caller has sent until it has read the response. It has no lock, clock or I/O.
//
// clientv3 and jetcd repeat a due renewal twice a second until it is answered. After a stall, the repetitions alone can keep a
// member busy for longer than the leases last. So a repetition is *merged* into the pending renewal of its lease, and etcd
// gets only that.
//
// A repetition gets a copy of the response, in the order of the requests. clientv3 and jetcd need none, but some callers look
// like them and count their responses: a stub on their connection, and an older version of our library. That library has at
// most maxBacklog requests under way. Beyond that number there are no copies, so that a slow client soon gets to the
// responses that it needs.
type backlog struct {
	// requests has an entry for each response that the caller is owed, oldest first. Repetitions share their renewal.
	requests []*renewal
	// pending holds the renewals without a response, oldest first. etcd responds in that order.
	pending []*renewal
	// pendingByLease has the same renewals under their lease IDs. It is nil if requests are not merged.
	pendingByLease map[int64]*renewal
	// answered is how many renewals have had a response, and so also the number of pending[0].
	answered int
}

// newBacklog merges only the requests of a caller that repeats them. Any other caller may take a response as proof that the
// lease was alive after its request, which the response to an earlier renewal is not.
func newBacklog(callerRepeats bool) backlog {
	if callerRepeats {
		return backlog{pendingByLease: make(map[int64]*renewal)}
	}
	return backlog{}
}

func (b *backlog) merges() bool { return b.pendingByLease != nil }

// isFull reports whether the caller has to wait before it adds a request.
func (b *backlog) isFull() bool {
	if b.merges() {
		return len(b.requests) >= maxMergedBacklog
	}
	return len(b.requests) >= maxBacklog
}

// add takes in a request, which the caller may reuse afterwards.
func (b *backlog) add(now time.Time, request *pb.LeaseKeepAliveRequest) {
	if earlier := b.pendingByLease[request.GetID()]; earlier != nil {
		if len(b.requests) < maxBacklog {
			b.requests = append(b.requests, earlier)
		}
		return
	}
	r := &renewal{number: b.answered + len(b.pending), request: proto.CloneOf(request), requested: now}
	b.pending = append(b.pending, r)
	b.requests = append(b.requests, r)
	if b.merges() {
		b.pendingByLease[request.GetID()] = r
	}
}

// pendingFrom returns the oldest pending renewal that has at least the given number, or nil.
func (b *backlog) pendingFrom(number int) *renewal {
	if i := max(0, number-b.answered); i < len(b.pending) {
		return b.pending[i]
	}
	return nil
}

// answer gives the oldest pending renewal its response.
func (b *backlog) answer(now time.Time, response *pb.LeaseKeepAliveResponse) {
	r := shift(&b.pending)
	r.response = response
	r.responded = now
	delete(b.pendingByLease, r.request.GetID())
	b.answered++
}

// takeResponse copies the response to the caller's oldest request, and reports false if there is none yet.
//
// The copy for a repetition has waited for the responses to all requests before it. clientv3 counts the TTL from when it gets
// a response, so the wait is deducted. Otherwise a session could outlast its lease. A TTL of zero would mean that it is gone.
func (b *backlog) takeResponse(now time.Time, into *pb.LeaseKeepAliveResponse) bool {
	if len(b.requests) == 0 || b.requests[0].response == nil {
		return false
	}
	r := shift(&b.requests)
	into.Reset()
	proto.Merge(into, r.response)
	if b.merges() && into.TTL > 0 {
		wait := now.Sub(r.responded).Round(time.Second)
		into.TTL = max(1, into.TTL-int64(wait/time.Second))
	}
	return true
}

// shift removes the first renewal of a queue. It clears the entry, so that the array of a long queue keeps no old responses.
func shift(queue *[]*renewal) *renewal {
	first := (*queue)[0]
	(*queue)[0] = nil
	*queue = (*queue)[1:]
	return first
}
