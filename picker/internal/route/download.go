package route

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// OpenUnmovable opens a stream that cannot continue on another member. The download of a proxy can still begin there if
// its token is refused.
func OpenUnmovable(ctx context.Context, config StreamConfig) (grpc.ClientStream, error) {
	first, err := OpenStream(ctx, config)
	if err != nil {
		return nil, err
	}
	if !config.Proxied || first.call.kind != download {
		return first, nil
	}
	s := &singleRequestStream{config: config}
	s.current.Store(first)
	return s, nil
}

// singleRequestStream sends its request to one member after another until one knows the token.
type singleRequestStream struct {
	current atomic.Pointer[Stream]
	resend  atomic.Pointer[func(*Stream)] // Nil before the request, and after the first response.
	config  StreamConfig                  // Only RecvMsg uses it.
}

// SendMsg implements grpc.ClientStream.
func (s *singleRequestStream) SendMsg(m any) error {
	s.resend.Store(new(func(next *Stream) {
		_ = next.SendMsg(m) // RecvMsg reports a failure to send.
		_ = next.CloseSend()
	}))
	return s.current.Load().SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *singleRequestStream) RecvMsg(m any) error {
	for {
		current := s.current.Load()
		err := current.RecvMsg(m)
		resend := s.resend.Load()
		if err == nil || resend == nil || TokenFaultOf(err.Error()) != TokenUnknown {
			s.resend.Store(nil)
			return err
		}
		var tryAnother bool
		if s.config.Refusers, tryAnother = current.Refused(s.config.Refusers); !tryAnother {
			return err
		}
		next, err := OpenStream(current.caller, s.config)
		if err != nil {
			return err
		}
		(*resend)(next)
		s.current.Store(next)
	}
}

// CloseSend implements grpc.ClientStream. It may run beside a repetition, which closes its own stream.
func (s *singleRequestStream) CloseSend() error { return s.current.Load().CloseSend() }

// Header implements grpc.ClientStream.
func (s *singleRequestStream) Header() (metadata.MD, error) { return s.current.Load().Header() }

// Trailer implements grpc.ClientStream.
func (s *singleRequestStream) Trailer() metadata.MD { return s.current.Load().Trailer() }

// Context implements grpc.ClientStream.
func (s *singleRequestStream) Context() context.Context { return s.current.Load().Context() }
