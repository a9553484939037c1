package jsonapi

import (
	"net/http"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func expectsContinue(r *http.Request) bool {
	return r.ProtoMajor == 1 && strings.EqualFold(r.Header.Get("Expect"), "100-continue")
}

// headerFirstWriter lets the header of a response get ahead of the next read of an open body.
//
// For a request with "Expect: 100-continue", as from curl, net/http writes that header under a lock which a pending read of
// the body holds. A watch would then stay silent until its client sent another message.
type headerFirstWriter struct {
	http.ResponseWriter
	mayRead   chan struct{} // It is closed by allowRead.
	allowRead func()
}

func newHeaderFirstWriter(w http.ResponseWriter) *headerFirstWriter {
	mayRead := make(chan struct{})
	return &headerFirstWriter{w, mayRead, sync.OnceFunc(func() { close(mayRead) })}
}

// FlushError is what an http.ResponseController calls. The handlers flush after each message.
func (w *headerFirstWriter) FlushError() error {
	defer w.allowRead()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap gives an http.ResponseController its other functions.
func (w *headerFirstWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// getsResponse reports whether a stream certainly answers a request. A watch stream without watches can ignore any other.
func getsResponse(request message) bool {
	watch, isWatch := request.(*pb.WatchRequest)
	return !isWatch || watch.GetCreateRequest() != nil
}
