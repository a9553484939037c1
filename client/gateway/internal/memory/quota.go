package memory

import (
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// SmallRequest is the size below which a request is not counted, and never refused.
const SmallRequest = 16 << 10

// These errors are not Unavailable, because some clients would send the request again at once.
var (
	ErrTooManyRequests = status.Error(codes.ResourceExhausted,
		"quorumwise: the request was not executed, because the gateway holds too many large ones: send fewer at once, or raise the gateway's GOMEMLIMIT")
	errTooManyLists = status.Error(codes.ResourceExhausted,
		"quorumwise: the gateway has too many large streamed lists open: make fewer at once, or raise the gateway's GOMEMLIMIT")
)

// Quota counts bytes that are in memory already, so that waiting would save nothing. It is safe for concurrent use.
type Quota struct {
	limit   Bytes
	refusal error

	mu   sync.Mutex
	used Bytes
}

// Admit counts bytes until release is called, or returns a status if the quota is used up.
func (q *Quota) Admit(size Bytes) (release func(), err error) { return q.admitBelow(q.limit, size) }

// AdmitMore is like [Quota.Admit] for a client that has much already. It leaves the last part of the quota to the others.
func (q *Quota) AdmitMore(size Bytes) (release func(), err error) {
	return q.admitBelow(q.limit-q.limit/sharePart, size)
}

func (q *Quota) admitBelow(limit, size Bytes) (release func(), err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.used >= limit {
		return nil, q.refusal
	}
	q.used += size
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.used -= size
	}, nil
}
