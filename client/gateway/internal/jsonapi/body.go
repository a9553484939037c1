package jsonapi

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// requestBody gives the generated handlers the messages of one request. It is read completely beforehand, so that a
// member can still get it. The exception is an open body: that of a stream whose client may send more at any time.
type requestBody struct {
	io.ReadCloser // It is empty. The handlers get their messages from decode.

	w        http.ResponseWriter
	r        *http.Request
	source   limitedReader
	isStream bool // The method takes any number of messages.
	isOpen   bool // Messages are read as they arrive, instead of beforehand.
	endCall  context.CancelFunc
	loaded   []byte

	// The handler of a stream decodes in a goroutine of its own, for which it does not wait.
	mu         sync.Mutex    // Guards the following. It is held during a read, which finish interrupts.
	messages   *json.Decoder // It is nil after finish.
	hasDecoded bool
	fault      error // Why the request has ended its stream.
}

// newRequestBody takes a function that cancels the gRPC call, for a stream whose request turns out to be bad.
func newRequestBody(w http.ResponseWriter, r *http.Request, path string, limit int, endCall context.CancelFunc) *requestBody {
	b := &requestBody{
		ReadCloser: http.NoBody, w: w, r: r, endCall: endCall,
		source: limitedReader{body: r.Body, control: http.NewResponseController(w), limit: limit},
	}
	b.isStream = path == "/v3/watch" || path == "/v3/lease/keepalive"
	b.isOpen = b.isStream && r.ContentLength < 0 && isFullDuplex(r)
	return b
}

// isFullDuplex reports whether etcd responds to a request before its body has ended. With HTTP/1.1, its server does
// that only if it then closes the connection.
func isFullDuplex(r *http.Request) bool {
	return r.ProtoMajor > 1 || r.Close || strings.EqualFold(r.Header.Get("Expect"), "100-continue")
}

// load prepares the body for decoding.
func (b *requestBody) load() error {
	if b.isOpen {
		b.closeAfterResponse()
		b.messages = json.NewDecoder(&b.source)
		return nil
	}
	if b.r.ContentLength > int64(b.source.limit) {
		return b.source.errTooLarge()
	}
	b.source.beginMessage()
	text, err := io.ReadAll(&b.source)
	if err != nil {
		return err
	}
	b.source.endMessage()
	b.loaded = text
	b.messages = json.NewDecoder(bytes.NewReader(text))
	return nil
}

// closeAfterResponse keeps the HTTP/1.1 server from waiting for the rest of the body before it responds.
func (b *requestBody) closeAfterResponse() {
	if b.r.ProtoMajor == 1 {
		b.w.Header().Set("Connection", "close")
	}
}

// refuse responds to a body that could not be loaded. It then discards the rest of a large one for a while, because
// many clients read nothing before they have sent everything, and would see only a broken connection.
func (b *requestBody) refuse(d dialect, err error) {
	refusal, isBeyondLimit := status.FromError(err)
	if !isBeyondLimit {
		refusal = status.New(codes.InvalidArgument, err.Error())
	}
	b.closeAfterResponse()
	d.writeError(b.w, refusal)
	if refusal.Code() == codes.ResourceExhausted && b.r.ProtoMajor == 1 && b.source.control.Flush() == nil {
		b.source.setDeadline(time.Now().Add(paceTimeout))
		_, _ = io.Copy(io.Discard, b.r.Body)
	}
}

// decode passes the next message to a function. It returns io.EOF if there is none.
//
// The handler of a stream would only log an error, so it is given none. As with etcd, the stream goes on without further
// requests if a message after the first is malformed. Any other error becomes the body's fault, and ends the call.
func (b *requestBody) decode(unmarshal func(text []byte) error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	text, err := b.next()
	if err == nil {
		err = unmarshal(text)
	}
	isFirst := !b.hasDecoded
	b.hasDecoded = true
	if err == nil || err == io.EOF || !b.isStream {
		return err
	}
	if _, isBeyondLimit := status.FromError(err); isBeyondLimit || isFirst {
		b.fault = err
		b.endCall()
	}
	return io.EOF
}

func (b *requestBody) next() (text json.RawMessage, err error) {
	if b.messages == nil {
		return nil, io.EOF
	}
	if !b.isStream && json.Valid(b.loaded) {
		return b.loaded, nil // The decoder would copy it twice.
	}
	if b.isOpen {
		b.messages.More() // It waits for the first byte of the next message.
		b.source.beginMessage()
		defer b.source.endMessage()
	}
	err = b.messages.Decode(&text)
	return text, err
}

// finish ends the decoding, and returns the fault of a stream's request, if it has one.
func (b *requestBody) finish() error {
	if b.isOpen {
		b.source.interrupt()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.messages = nil
	return b.fault
}

// replay returns the request for a member. No handler must have read from an open body.
func (b *requestBody) replay() *http.Request {
	if b.isOpen {
		return b.r
	}
	r := *b.r
	r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(b.loaded)), int64(len(b.loaded)), nil
	return &r
}
