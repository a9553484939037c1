package jsonapi

import (
	"context"
	"net/http"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

// A response takes several times its size while it is decoded and turned into JSON. So large ones wait for their turn in the
// protobuf encoding, which is their smallest form. These sizes are in that encoding.
const (
	// budgetBytes is how much is translated at once, for all clients together.
	budgetBytes = 4 << 20
	// maxShareBytes is the most that one response counts for, so that it leaves room for others however large it is.
	maxShareBytes = budgetBytes / 2
	// A response of up to smallBytes never waits, so that no lease expires behind a queue of lists.
	smallBytes = 64 << 10
)

// share is the part of the budget that one request holds. It is held only for work of the CPU, and never while a member or
// the client is waited for. Only the handler's goroutine uses it.
type share struct {
	budget *semaphore.Weighted
	ctx    context.Context // That of the request.
	held   int64
	// response is what the latest response takes of the gateway's memory. It is held until the client has been sent the text.
	response *memory.Hold
}

// acquire waits until a response may be translated.
func (s *share) acquire(size int, response *memory.Hold) error {
	s.response.Release()
	s.response = response
	if size <= smallBytes {
		return nil
	}
	weight := int64(min(size, maxShareBytes))
	if err := s.budget.Acquire(s.ctx, weight); err != nil {
		return status.FromContextError(err).Err()
	}
	s.held += weight
	return nil
}

func (s *share) release() {
	if s.held > 0 {
		s.budget.Release(s.held)
		s.held = 0
	}
}

// serve runs the generated handlers, and releases the share whenever they have finished a response.
func (s *share) serve(routes http.Handler, w http.ResponseWriter, r *http.Request) {
	defer s.release()
	defer func() { s.response.Release() }()
	routes.ServeHTTP(releasingWriter{w, s}, r)
}

// releasingWriter releases a share before each write, which a slow reader can block.
type releasingWriter struct {
	http.ResponseWriter
	share *share
}

// Write implements http.ResponseWriter.
func (w releasingWriter) Write(p []byte) (int, error) {
	w.share.release()
	response := w.share.response
	w.share.response = nil
	response.Deliver()
	defer response.Release()
	return w.ResponseWriter.Write(p)
}

// Unwrap lets an http.ResponseController flush.
func (w releasingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
