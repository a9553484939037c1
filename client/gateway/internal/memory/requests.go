package memory

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// SmallRequest is the size below which a request is not counted, and never refused.
const SmallRequest = 16 << 10

// ErrTooManyRequests is not Unavailable, because some clients would send the request again at once.
var ErrTooManyRequests = status.Error(codes.ResourceExhausted,
	"quorumwise: the request was not executed, because the gateway holds too many large ones: send fewer at once, or raise the gateway's GOMEMLIMIT")

// AdmitRequest counts a request until release is called, or returns [ErrTooManyRequests]. A request is in memory once its client
// has sent it, so waiting would save nothing. Requests are counted apart from responses, so that no list makes a write fail.
func (b *Budget) AdmitRequest(size Bytes) (release func(), err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.requests >= b.limit {
		return nil, ErrTooManyRequests
	}
	b.requests += size
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.requests -= size
	}, nil
}
