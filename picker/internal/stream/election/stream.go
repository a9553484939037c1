// Package election is for the picker, and moves the stream of etcd's Observe RPC off a failing member. Package follow
// does the moving, and this one chooses the responses for the caller.
//
// An Observe stream reports the value that the leader of an application's election has proclaimed. It begins with a
// linearizable read of the current value, so a new stream can continue any other. While there are two attempts, each value
// comes from the one that has it first. etcd promises only the newest value, so missed ones are not replayed.
//
// The stream has to move, because some clients, such as jetcd, never reopen it.
//
// The Campaign and Resign RPCs are in package lock.
package election

import (
	"cmp"
	"context"
	"reflect"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/follow"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
)

// probation is how long a replacement must stay open after its first response before it is promoted. Only after that
// response does etcd create the watch behind the stream. It uses the token of the member's oldest observer for that, which
// may have expired.
const probation = time.Second

var errCannotMove = status.Error(codes.Unavailable,
	"quorumwise: this Observe stream had to leave its member, and the next one has ended it: log in and call Observe again")

// message is a request or a response. Its type is the caller's choice, since this package cannot import the generated ones.
type message = any

// proclamation identifies the value in a response: the key of the election's leader, at one revision. It is zero if the type
// of the response does not show that.
type proclamation struct {
	key               string
	created, modified int64 // The create revision and the mod revision of the key.
}

func proclamationOf(m message) proclamation {
	if r, ok := m.(interface{ GetKv() *mvccpb.KeyValue }); ok {
		return proclamation{string(r.GetKv().GetKey()), r.GetKv().GetCreateRevision(), r.GetKv().GetModRevision()}
	}
	return proclamation{}
}

// precedes reports whether p is from an earlier leader than other, or is an earlier value of the same leader.
func (p proclamation) precedes(other proclamation) bool {
	return cmp.Or(cmp.Compare(p.created, other.created), cmp.Compare(p.modified, other.modified)) < 0
}

// hasLeaderOf reports whether both values are known to be from one leader.
func (p proclamation) hasLeaderOf(other proclamation) bool {
	return p.key != "" && p.key == other.key && p.created == other.created
}

// stream is the grpc.ClientStream that the caller gets, and the follow.Source of the attempts behind it.
type stream struct {
	grpc.ClientStream // The gRPC stream of the first attempt, on which the caller sends its one request.

	config   send.StreamConfig
	attempts *follow.Stream[message]

	setRequest sync.Once
	request    message       // The caller's request, which each replacement sends again.
	hasRequest chan struct{} // It is closed when request has been set.

	// Only RecvMsg writes the following fields.
	responseType reflect.Type
	delivered    proclamation // The latest value that the caller has received.
}

// Open opens an Observe stream, whose goroutines end with ctx or when RecvMsg fails.
func Open(ctx context.Context, config send.StreamConfig, client reopen.Client) (_ grpc.ClientStream, err error) {
	s := &stream{config: config, hasRequest: make(chan struct{})}
	if s.attempts, err = follow.Open(ctx, client, s, probation); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *stream) open(ctx context.Context, config send.StreamConfig) (*send.Stream, error) {
	config.Method, config.Open, config.Options = s.config.Method, s.config.Open, s.config.Options
	return send.OpenStream(ctx, config)
}

// Open implements follow.Source.
func (s *stream) Open(ctx context.Context, placement send.StreamConfig) (*send.Stream, error) {
	opened, err := s.open(ctx, placement)
	s.ClientStream = opened
	return opened, err
}

// Reopen implements follow.Source.
func (s *stream) Reopen(ctx context.Context, placement send.StreamConfig) (*send.Stream, error) {
	select {
	case <-s.hasRequest:
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	opened, err := s.open(ctx, placement)
	if err == nil {
		_ = opened.SendMsg(s.request) // Receive reports a failure to send.
		_ = opened.CloseSend()
	}
	return opened, err
}

// Receive implements follow.Source.
func (s *stream) Receive(opened *send.Stream) (message, error) {
	response := reflect.New(s.responseType).Interface()
	return response, opened.RecvMsg(response)
}

// SendMsg implements grpc.ClientStream.
func (s *stream) SendMsg(m message) error {
	s.setRequest.Do(func() {
		s.request = m
		close(s.hasRequest)
	})
	return s.ClientStream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *stream) RecvMsg(m message) error {
	if s.responseType == nil {
		s.responseType = reflect.TypeOf(m).Elem()
	}
	for {
		switch r, err := s.attempts.Next(); {
		case err == reopen.ErrUnexplained:
			return errCannotMove
		case err != nil:
			return err
		case s.take(r):
			reflect.ValueOf(m).Elem().Set(reflect.ValueOf(r.Message).Elem())
			return nil
		}
	}
}

// take reports whether a response is to be returned to the caller. It is not if the caller has already had that value or a
// newer one.
func (s *stream) take(r follow.Response[message]) bool {
	value := proclamationOf(r.Message)
	isRepeated := value == s.delivered && value != proclamation{}
	// If a fresh value looks older than the last one, the cluster has been restored or replaced, and the caller has to get it.
	if isRepeated || value.precedes(s.delivered) && !r.IsFresh {
		return false
	}
	// etcd checks the caller's token again at each new leader.
	if r.IsBorrowed && !value.hasLeaderOf(s.delivered) {
		s.attempts.RequireOwnToken(r)
		return false
	}
	s.attempts.RestartSilentReplacement()
	s.delivered = value
	return true
}

// Context implements grpc.ClientStream.
func (s *stream) Context() context.Context { return s.attempts.Context() }
