// Package download opens the streams that cannot continue on another member. One with a single request, such as
// Snapshot, can still begin there.
package download

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// Open opens a stream of any method that has no package of its own.
func Open(ctx context.Context, config send.StreamConfig) (grpc.ClientStream, error) {
	first, err := send.OpenStream(ctx, config)
	if err != nil {
		return nil, err
	}
	if rpc.OfMethod(config.Method).Kind != rpc.Download {
		return first, nil
	}
	s := &singleRequestStream{caller: ctx, config: config}
	s.current.Store(first)
	return s, nil
}

// singleRequestStream is repeated like a read until its first response.
type singleRequestStream struct {
	caller  context.Context
	current atomic.Pointer[send.Stream]
	resend  atomic.Pointer[func(*send.Stream)] // Nil before the request, and after the first response.
	config  send.StreamConfig                  // Only RecvMsg uses it.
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
	for {
		current := s.current.Load()
		err := current.RecvMsg(m)
		resend := s.resend.Load()
		if resend == nil || !s.prepareRepetition(current, err) {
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

// prepareRepetition takes the first result of a stream, and reports whether another member should get the request.
// A stream that the policy has ended can still return a response, but not all of them.
func (s *singleRequestStream) prepareRepetition(of *send.Stream, err error) (repeats bool) {
	switch {
	case s.caller.Err() != nil:
	case of.WasEnded():
		s.config.Attempt++
		return true
	case s.config.Options.TryOtherMembers && err != nil && token.FaultOf(err.Error()) == token.Unknown:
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
