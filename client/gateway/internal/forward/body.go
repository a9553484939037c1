package forward

import (
	"io"
	"net/http"

	"google.golang.org/grpc/peer"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

// bodyCopies counts the text of a request and its decoded message.
const bodyCopies = 2

// LoadBody reads the body of an HTTP request, and counts it until release is called. It returns a status if there is no memory
// for a large one.
func (s *Server) LoadBody(r *http.Request, body io.Reader) (text []byte, release func(), err error) {
	c, ctx := &s.config, peer.NewContext(r.Context(), peerOf(r.Context()))
	text, err = io.ReadAll(arrivingBody{body, c.memory.Arrivals.Begin()})
	c.memory.Arrivals.End()
	release = func() {}
	switch {
	case err == memory.ErrTooManyRequests:
		c.noteRefusal(ctx)
	case err == nil && len(text) >= memory.SmallRequest:
		release, err = c.admit(ctx, c.memory.Requests.Admit, bodyCopies*memory.Bytes(len(text)))
	}
	if err != nil {
		return nil, nil, err // The refusal can take long, and must not keep the text.
	}
	return text, release, nil
}

// arrivingBody fails once its request is overdue, see [memory.Arrivals].
type arrivingBody struct {
	body    io.Reader
	overdue <-chan struct{}
}

// Read implements io.Reader.
func (b arrivingBody) Read(p []byte) (int, error) {
	select {
	case <-b.overdue:
		return 0, memory.ErrTooManyRequests
	default:
		return b.body.Read(p)
	}
}
