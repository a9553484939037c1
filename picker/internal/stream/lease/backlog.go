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

// maxRepetitionGap is how long after its latest repetition a caller still counts as repeating a renewal. It allows for one
// that is late.
const maxRepetitionGap = 2 * minSilence

// renewal is one request to etcd.
type renewal struct {
	number    int // Renewals are numbered from zero, in the order in which the caller has asked for them.
	request   *pb.LeaseKeepAliveRequest
	requested time.Time
	response  *pb.LeaseKeepAliveResponse // It is nil while the renewal is pending.
	responded time.Time

	// isFollowUp is true if it follows a stale response, see [backlog.renewIfStale].
	isFollowUp bool
	// repeated is when the caller has last repeated it, or zero.
	repeated time.Time
	// lastRepetition is the number of that repetition in [backlog.requests], or notQueued.
	lastRepetition int
	// silence is for how long the response to a merged renewal may have been held up on its way, see [sentRenewals].
	silence time.Duration
}

func (r *renewal) isRepeated() bool { return !r.repeated.IsZero() }

// notQueued stands for the number of a repetition that has got no entry in [backlog.requests], because that was too long.
const notQueued = -1

// backlog holds what a caller has sent until it has read the response. It has no lock, clock or I/O.
//
// clientv3 and jetcd repeat a due renewal twice a second until it is answered. After a stall, the repetitions alone can keep a
// member busy for longer than the leases last. So a repetition is *merged* into the pending renewal of its lease, and etcd
// gets only that.
//
// A repetition gets a copy of the response, in the order of the requests. clientv3 and jetcd need none, but a stub on their
// connection looks like them, and can count its responses. Beyond maxBacklog requests there are no copies, so that a slow
// client soon gets to the responses that it needs.
//
// On the caller's own connection, the repetitions would go on renewing the lease while the responses are held up. Here a late
// response is *stale*: the TTL has been running since etcd got the first request. [backlog.ttlOf] keeps the caller from
// outliving its lease, and [backlog.renewIfStale] keeps the lease from expiring sooner than it would there.
type backlog struct {
	// requests has an entry for each response that the caller is owed, oldest first. Repetitions share their renewal.
	requests []*renewal
	// taken is how many responses the caller has taken, and so also the number of requests[0].
	taken int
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
		b.merge(now, earlier)
		return
	}
	b.requests = append(b.requests, b.newRenewal(now, proto.CloneOf(request)))
}

// merge takes in a repetition of a pending renewal.
func (b *backlog) merge(now time.Time, r *renewal) {
	r.repeated = now
	r.lastRepetition = notQueued
	if len(b.requests) < maxBacklog {
		r.lastRepetition = b.taken + len(b.requests)
		b.requests = append(b.requests, r)
	}
}

// newRenewal adds a pending renewal, which the caller has to give a place in b.requests.
func (b *backlog) newRenewal(now time.Time, request *pb.LeaseKeepAliveRequest) *renewal {
	r := &renewal{number: b.answered + len(b.pending), request: request, requested: now}
	b.pending = append(b.pending, r)
	if b.merges() {
		b.pendingByLease[request.GetID()] = r
	}
	return r
}

// pendingFrom returns the oldest pending renewal that has at least the given number, or nil.
func (b *backlog) pendingFrom(number int) *renewal {
	if i := max(0, number-b.answered); i < len(b.pending) {
		return b.pending[i]
	}
	return nil
}

// answer gives the oldest pending renewal its response, for which it has waited through that much silence.
func (b *backlog) answer(now time.Time, response *pb.LeaseKeepAliveResponse, silence time.Duration) {
	r := shift(&b.pending)
	r.response = response
	r.responded = now
	if r.isRepeated() || r.isFollowUp {
		r.silence = silence
	}
	delete(b.pendingByLease, r.request.GetID())
	b.answered++
}

// renewIfStale turns the last repetition of a renewal that has just had a stale response into a renewal of its own. So a
// stall costs etcd two renewals for each lease, however long it lasts.
//
// A caller that has stopped repeating no longer wants the lease, and the responses to its later requests must not wait for that.
func (b *backlog) renewIfStale(now time.Time, r *renewal) {
	isStale := r.silence >= minSilence && r.response.GetTTL() > 0
	if !isStale || now.Sub(r.repeated) > maxRepetitionGap {
		return
	}
	again := b.newRenewal(now, r.request)
	again.isFollowUp = true
	if r.lastRepetition == notQueued {
		b.requests = append(b.requests, again)
	} else {
		b.requests[r.lastRepetition-b.taken] = again
	}
}

// ttlOf returns the TTL to give the caller for a renewal that has had its response.
//
// clientv3 counts the TTL from when it gets a response, so the age of the response is deducted. Otherwise a session could
// outlast its lease. The age is the silence, and the wait for the responses to all earlier requests. The result is at least a
// second, because zero would mean that the lease is gone.
func (b *backlog) ttlOf(now time.Time, r *renewal) int64 {
	ttl := r.response.GetTTL()
	if !b.merges() || ttl <= 0 {
		return ttl
	}
	age := r.silence + now.Sub(r.responded)
	if r.isFollowUp && !r.isRepeated() {
		// Without a repetition there is no further follow-up, so the TTL has to last for the caller's pause and another
		// round trip. Rounding up would leave a lease of 2 s too little for that at an RTT of 700 ms.
		age = age.Truncate(time.Second)
	}
	return max(1, ttl-int64(age.Round(time.Second)/time.Second))
}

// takeResponse copies the response to the caller's oldest request, and reports false if there is none yet.
func (b *backlog) takeResponse(now time.Time, into *pb.LeaseKeepAliveResponse) bool {
	if len(b.requests) == 0 || b.requests[0].response == nil {
		return false
	}
	r := shift(&b.requests)
	b.taken++
	into.Reset()
	proto.Merge(into, r.response)
	into.TTL = b.ttlOf(now, r)
	return true
}

// shift removes the first entry of a queue. It clears that, so that the array of a long queue keeps no old responses.
func shift[T renewal | sentRenewal](queue *[]*T) *T {
	first := (*queue)[0]
	(*queue)[0] = nil
	*queue = (*queue)[1:]
	return first
}
