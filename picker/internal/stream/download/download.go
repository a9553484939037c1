// Package download is for the picker, and opens the streams that cannot continue on another member, such as Snapshot
// and RangeStream.
//
// Once their response has begun to arrive, they stay where they are. Before that, a stream with a single request is like a
// read: if the policy ends it because its member has failed, it starts again on another member.
package download

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// Open opens a stream of any method that none of the other stream packages handles. A download gets its gRPC stream only
// with its request, which decides the member. An error in opening that comes from SendMsg and RecvMsg.
func Open(ctx context.Context, config send.StreamConfig) (grpc.ClientStream, error) {
	if rpc.OfMethod(config.Method).Kind == rpc.Download {
		config.Events = events.NewStream(ctx, incident.OtherStream, config.Options.ForGateway())
		return &singleRequestStream{caller: ctx, events: config.Events, config: config, started: make(chan struct{})}, nil
	}
	s, err := send.OpenStream(ctx, config)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// singleRequestStream is a stream with one request. Until its first response, it is repeated on another member when its own
// fails.
type singleRequestStream struct {
	caller  context.Context
	events  *events.Stream
	current atomic.Pointer[send.Stream] // It is nil until the first gRPC stream is open.

	// started is closed when the sending side has opened the first gRPC stream, or has failed to. The following fields
	// belong to that side until then. Afterwards, only RecvMsg uses config and request.
	started chan struct{}
	openErr error
	config  send.StreamConfig // It says how to open the next gRPC stream.
	request message           // It is nil if the caller has sent none, and after the first response.
}

// SendMsg implements grpc.ClientStream. It leaves a second request for the member to refuse.
func (s *singleRequestStream) SendMsg(m any) error {
	if !s.hasStarted() {
		defer close(s.started) // RecvMsg could otherwise open a repetition first, which would get the request twice.
		s.open(m)
	}
	if s.openErr != nil {
		return s.openErr
	}
	return s.current.Load().SendMsg(m)
}

// open opens the first gRPC stream. The request is nil if the caller sends none.
func (s *singleRequestStream) open(request message) {
	s.request = request
	s.config = s.config.WithRequest(request)
	first, err := send.OpenStream(s.caller, s.config)
	if err != nil {
		s.openErr = err
		s.events.End(err, 0)
		return
	}
	s.current.Store(first)
}

func (s *singleRequestStream) hasStarted() bool {
	select {
	case <-s.started:
		return true
	default:
		return false
	}
}

// awaitStart returns nil once there is a gRPC stream. The gateway receives before its client's request has arrived.
func (s *singleRequestStream) awaitStart() error {
	select {
	case <-s.started:
	case <-s.caller.Done():
	}
	if !s.hasStarted() {
		return status.FromContextError(s.caller.Err()).Err()
	}
	return s.openErr
}

// RecvMsg implements grpc.ClientStream.
func (s *singleRequestStream) RecvMsg(m any) error {
	if err := s.awaitStart(); err != nil {
		return err
	}
	err := s.receive(m)
	if err != nil {
		s.events.End(err, 0)
	}
	return err
}

// message is a request or a response of the caller's own type. gRPC takes no narrower one.
type message = any

func (s *singleRequestStream) receive(m message) error {
	for {
		current := s.current.Load()
		err := current.RecvMsg(m)
		if s.request == nil {
			return err
		}
		var repeats bool
		if s.config, repeats = current.Repetition(s.config, err); !repeats {
			s.request = nil
			return err
		}
		next, err := send.OpenStream(s.caller, s.config)
		if err != nil {
			return err
		}
		_ = next.SendMsg(s.request) // RecvMsg reports a failure to send.
		_ = next.CloseSend()
		s.current.Store(next)
	}
}

// CloseSend implements grpc.ClientStream. If it races with a repetition, that half-closes its own stream.
func (s *singleRequestStream) CloseSend() error {
	if !s.hasStarted() {
		defer close(s.started)
		s.open(nil)
	}
	if s.openErr != nil {
		return nil // RecvMsg reports that error, as it does in gRPC.
	}
	return s.current.Load().CloseSend()
}

// Header implements grpc.ClientStream.
func (s *singleRequestStream) Header() (metadata.MD, error) {
	if err := s.awaitStart(); err != nil {
		return nil, err
	}
	return s.current.Load().Header()
}

// Trailer implements grpc.ClientStream.
func (s *singleRequestStream) Trailer() metadata.MD {
	if current := s.current.Load(); current != nil {
		return current.Trailer()
	}
	return nil
}

// Context implements grpc.ClientStream.
func (s *singleRequestStream) Context() context.Context {
	if current := s.current.Load(); current != nil {
		return current.Context()
	}
	return s.caller
}
