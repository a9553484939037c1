package forward

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"

	"google.golang.org/grpc/stats"
)

// Before 1.86, gRPC's ServeHTTP buffers a request body as fast as it arrives, even if the handler takes no message. A client
// that keeps sending without reading could so take all of the gateway's memory. Our go.mod follows etcd's and so cannot
// require the fix. Delete this file when it does.

// messagePrefixSize is that of the flag and the length before each message of gRPC.
const messagePrefixSize = 5

// pacedBody is a request body that can be read only so far beyond the messages that the handler has taken.
type pacedBody struct {
	io.ReadCloser
	limit   int64
	ahead   atomic.Int64  // How many bytes have been read and not taken.
	taken   chan struct{} // A value in it wakes Read.
	open    context.Context
	onClose context.CancelFunc
}

type pacedBodyKey struct{}

// withPacedBody lets gRPC read ahead by one message of the largest size, since the handler takes only whole messages.
func withPacedBody(r *http.Request, maxMessageBytes int) *http.Request {
	body := &pacedBody{ReadCloser: r.Body, limit: int64(maxMessageBytes), taken: make(chan struct{}, 1)}
	body.open, body.onClose = context.WithCancel(r.Context())
	r = r.WithContext(context.WithValue(r.Context(), pacedBodyKey{}, body))
	r.Body = body
	return r
}

// Read implements io.Reader.
func (b *pacedBody) Read(p []byte) (int, error) {
	for b.ahead.Load()-messagePrefixSize > b.limit {
		select {
		case <-b.taken:
		case <-b.open.Done():
			return 0, http.ErrBodyReadAfterClose
		}
	}
	n, err := b.ReadCloser.Read(p)
	b.ahead.Add(int64(n))
	return n, err
}

// Close implements io.Closer.
func (b *pacedBody) Close() error {
	b.onClose()
	return b.ReadCloser.Close()
}

// bodyPacer is the stats handler that tells a [pacedBody] the size of each message that its handler has taken.
type bodyPacer struct{}

func (bodyPacer) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if received, isMessage := event.(*stats.InPayload); isMessage {
		body := ctx.Value(pacedBodyKey{}).(*pacedBody)
		body.ahead.Add(-int64(received.WireLength))
		select {
		case body.taken <- struct{}{}:
		default:
		}
	}
}

func (bodyPacer) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (bodyPacer) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (bodyPacer) HandleConn(context.Context, stats.ConnStats)                       {}
