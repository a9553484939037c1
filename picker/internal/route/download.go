package route

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// OpenUnmovable opens a stream that cannot continue on another member. A download can still begin there.
func OpenUnmovable(ctx context.Context, config StreamConfig) (grpc.ClientStream, error) {
	first, err := OpenStream(ctx, config)
	if err != nil {
		return nil, err
	}
	if first.call.kind != download {
		return first, nil
	}
	s := &singleRequestStream{config: config}
	s.current.Store(first)
	return s, nil
}

// singleRequestStream is repeated like a read until its first response.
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
		if resend == nil || !s.prepareRepetition(current, err) {
			s.resend.Store(nil)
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

// prepareRepetition takes the first result of a stream, and reports whether another member should get the request.
// A stream that the policy has ended can still return a response, but not all of them.
func (s *singleRequestStream) prepareRepetition(of *Stream, err error) (repeats bool) {
	switch why := context.Cause(of.call); {
	case of.caller.Err() != nil:
	case why != nil && why != context.Canceled:
		s.config.attempt++
		return true
	case s.config.Proxied && err != nil && TokenFaultOf(err.Error()) == TokenUnknown:
		s.config.Refusers, repeats = of.Refused(s.config.Refusers)
	}
	return repeats
}

// CloseSend implements grpc.ClientStream. It may run beside a repetition, which closes its own stream.
func (s *singleRequestStream) CloseSend() error { return s.current.Load().CloseSend() }

// Header implements grpc.ClientStream.
func (s *singleRequestStream) Header() (metadata.MD, error) { return s.current.Load().Header() }

// Trailer implements grpc.ClientStream.
func (s *singleRequestStream) Trailer() metadata.MD { return s.current.Load().Trailer() }

// Context implements grpc.ClientStream.
func (s *singleRequestStream) Context() context.Context { return s.current.Load().Context() }
