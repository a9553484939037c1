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

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// Open opens a stream of any method that none of the other stream packages handles.
func Open(ctx context.Context, config send.StreamConfig) (grpc.ClientStream, error) {
	isDownload := rpc.OfMethod(config.Method).Kind == rpc.Download
	if isDownload {
		config.Events = events.NewStream(ctx, incident.OtherStream, false)
	}
	first, err := send.OpenStream(ctx, config)
	switch {
	case err != nil && isDownload:
		config.Events.End(err, 0)
		return nil, err
	case err != nil:
		return nil, err
	case !isDownload:
		return first, nil
	}
	s := &singleRequestStream{caller: ctx, config: config}
	s.current.Store(first)
	return s, nil
}

// singleRequestStream is a stream with one request. Until its first response, it is repeated on another member when its own
// fails.
type singleRequestStream struct {
	caller  context.Context
	current atomic.Pointer[send.Stream]
	// resend sends the caller's request on a new stream. It is nil before that request, and after the first response.
	resend atomic.Pointer[func(*send.Stream)]
	config send.StreamConfig // It says how to open the next stream. Only RecvMsg uses it.
}

// SendMsg implements grpc.ClientStream.
func (s *singleRequestStream) SendMsg(m any) error {
	s.resend.Store(new(func(next *send.Stream) {
		_ = next.SendMsg(m) // RecvMsg reports a failure to send.
		_ = next.CloseSend()
	}))
	return s.current.Load().SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *singleRequestStream) RecvMsg(m any) error {
	err := s.receive(m)
	if err != nil {
		s.config.Events.End(err, 0)
	}
	return err
}

// message is a response of the caller's own type. gRPC takes no narrower one.
type message = any

func (s *singleRequestStream) receive(m message) error {
	for {
		current := s.current.Load()
		err := current.RecvMsg(m)
		resend := s.resend.Load()
		if resend == nil {
			return err
		}
		var repeats bool
		if s.config, repeats = current.Repetition(s.config, err); !repeats {
			s.resend.Store(nil)
			return err
		}
		next, err := send.OpenStream(s.caller, s.config)
		if err != nil {
			return err
		}
		(*resend)(next)
		s.current.Store(next)
	}
}

// CloseSend implements grpc.ClientStream. If it races with a repetition, that half-closes its own stream.
func (s *singleRequestStream) CloseSend() error { return s.current.Load().CloseSend() }

// Header implements grpc.ClientStream.
func (s *singleRequestStream) Header() (metadata.MD, error) { return s.current.Load().Header() }

// Trailer implements grpc.ClientStream.
func (s *singleRequestStream) Trailer() metadata.MD { return s.current.Load().Trailer() }

// Context implements grpc.ClientStream.
func (s *singleRequestStream) Context() context.Context { return s.current.Load().Context() }
