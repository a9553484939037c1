package wire

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// StatusHeader is the name under which the head of a response has its HTTP status.
const StatusHeader = ":status"

// stream is one call. One goroutine may send while another receives.
type stream struct {
	client *Client
	desc   *grpc.StreamDesc
	path   string
	ctx    context.Context
	cancel context.CancelFunc
	body   *requestBody

	begin     sync.Once
	responded chan struct{} // It is closed when either of the next two fields is set.
	response  *http.Response
	err       error

	decode func(message) error
}

func (c *Client) newStream(ctx context.Context, desc *grpc.StreamDesc, method string) (*stream, error) {
	path, err := c.encoding.path(method)
	if err != nil {
		return nil, err
	}
	s := &stream{client: c, desc: desc, path: path, body: newRequestBody(c.habits.InPieces), responded: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(ctx)
	stop := context.AfterFunc(c.open, s.cancel)
	context.AfterFunc(s.ctx, func() {
		stop()
		s.body.Close()
	})
	return s, nil
}

// start sends the request with the messages that have been queued.
func (s *stream) start() {
	s.begin.Do(func() {
		h, length := s.client.habits, -1
		if !s.desc.ClientStreams || !h.IsDuplex() {
			queued := s.body.end()
			if h.StatedLength == LengthOfAllCalls || h.StatedLength == LengthOfUnaryCalls && !s.desc.ClientStreams {
				length = queued
			}
		}
		body := io.ReadCloser(s.body)
		if length == 0 {
			body = http.NoBody
		}
		go func() {
			defer close(s.responded)
			s.response, s.err = s.client.roundTrip(s.ctx, http.MethodPost, s.path, body, length)
			// With HTTP/1, the end of the context closes the connection. Go 1.27 would answer a Close by draining the body,
			// and wait for the mutex that a pending read holds, which stops virtual time.
			if s.err == nil && s.response.ProtoMajor == 2 {
				context.AfterFunc(s.ctx, func() { s.response.Body.Close() })
			}
		}()
	})
}

// exchange makes a unary call.
func (s *stream) exchange(request, response message) error {
	if err := s.SendMsg(request); err != nil {
		return err
	}
	switch err := s.RecvMsg(response); {
	case err == io.EOF:
		return status.Error(codes.Internal, "the response has no message")
	case err != nil:
		return err
	}
	switch err := s.RecvMsg(response); {
	case err == nil:
		return status.Error(codes.Internal, "the response has a second message")
	case err != io.EOF:
		return err
	}
	return nil
}

// SendMsg implements grpc.ClientStream. It only queues the message.
func (s *stream) SendMsg(m message) error {
	encoded, err := s.client.encoding.encode(m)
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	return s.body.add(encoded)
}

// CloseSend implements grpc.ClientStream.
func (s *stream) CloseSend() error {
	s.body.end()
	s.start()
	return nil
}

// RecvMsg implements grpc.ClientStream.
func (s *stream) RecvMsg(m message) error {
	if _, err := s.Header(); err != nil {
		return err
	}
	if s.decode == nil {
		s.decode = s.client.encoding.decoder(s.response, s.desc.ServerStreams)
	}
	err := s.decode(m)
	if _, isStatus := status.FromError(err); !isStatus && err != io.EOF {
		err = transportError(s.ctx, err)
	}
	if err != nil {
		s.cancel()
	}
	return err
}

// Header implements grpc.ClientStream. It returns all HTTP headers, and the [StatusHeader].
func (s *stream) Header() (metadata.MD, error) {
	s.start()
	if <-s.responded; s.err != nil {
		return nil, transportError(s.ctx, s.err)
	}
	return headOf(s.response), nil
}

// Trailer implements grpc.ClientStream.
func (s *stream) Trailer() metadata.MD {
	if s.response == nil {
		return nil
	}
	return metadataOf(s.response.Trailer)
}

// Context implements grpc.ClientStream.
func (s *stream) Context() context.Context { return s.ctx }

func headOf(response *http.Response) metadata.MD {
	return metadata.Join(metadataOf(response.Header), metadata.Pairs(StatusHeader, strconv.Itoa(response.StatusCode)))
}

func metadataOf(header http.Header) metadata.MD {
	md := metadata.MD{}
	for name, values := range header {
		md.Append(name, values...)
	}
	return md
}

func transportError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return status.Error(codes.Unavailable, err.Error())
}

// requestBody is a queue of bytes, from which the transport reads.
type requestBody struct {
	inPieces bool

	mu       sync.Mutex
	changed  *sync.Cond
	queued   []byte
	hasEnded bool
	isClosed bool
}

var errBodyClosed = errors.New("the call has ended")

func newRequestBody(inPieces bool) *requestBody {
	b := &requestBody{inPieces: inPieces}
	b.changed = sync.NewCond(&b.mu)
	return b
}

// add returns io.EOF if the call has ended, as gRPC does.
func (b *requestBody) add(encoded []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.isClosed:
		return io.EOF
	case b.hasEnded:
		return status.Error(codes.Internal, "the request has ended: send all messages first, or draw duplex habits")
	}
	b.queued = append(b.queued, encoded...)
	b.changed.Broadcast()
	return nil
}

// end returns how many bytes have yet to be read.
func (b *requestBody) end() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hasEnded = true
	b.changed.Broadcast()
	return len(b.queued)
}

// Read implements io.Reader. Each result becomes a frame or a chunk.
func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.queued) == 0 && !b.hasEnded && !b.isClosed {
		b.changed.Wait()
	}
	switch {
	case b.isClosed:
		return 0, errBodyClosed
	case len(b.queued) == 0:
		return 0, io.EOF
	case b.inPieces:
		p = p[:min(len(p), len(b.queued)/2+1)] // Halves cut even a short message, and make few pieces of a long one.
	}
	n := copy(p, b.queued)
	b.queued = b.queued[n:]
	if isLast := len(b.queued) == 0 && b.hasEnded; isLast && !b.inPieces {
		return n, io.EOF
	}
	return n, nil
}

// Close implements io.Closer.
func (b *requestBody) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isClosed = true
	b.changed.Broadcast()
	return nil
}
