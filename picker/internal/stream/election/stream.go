// Package election moves the stream of etcd's Observe RPC off a failing member.
//
// Such a stream begins with a linearizable read of the election's leader, so a new one continues any other. It is
// opened beside the old one, and each value comes from the stream that has it first. etcd promises only the
// newest value, so nothing is replayed.
package election

import (
	"cmp"
	"context"
	"io"
	"reflect"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/handover"
)

// ObserveMethod is described in the etcd server, which clients must not import.
const ObserveMethod = "/v3electionpb.Election/Observe"

// maxEjectedStay is how long a stream stays on an ejected member while no replacement answers. It outlasts a stall,
// for the sake of a caller whose token has expired.
const maxEjectedStay = 10 * time.Second

// probation is how long a replacement must outlast its first response. etcd creates the watch behind it only then,
// and with the token of the member's oldest observer, which may have expired.
const probation = time.Second

var errCannotMove = status.Error(codes.Unavailable,
	"quorumwise: this Observe stream had to leave its member, and the next one has ended it: log in and call Observe again")

// message is a request or response of the caller's own type. gRPC takes no narrower one.
type message = any

// proclamation identifies the value in a response. It is zero if the response does not show it.
type proclamation struct {
	key               string
	created, modified int64 // The revisions of the key.
}

func proclamationOf(m message) proclamation {
	if r, ok := m.(interface{ GetKv() *mvccpb.KeyValue }); ok {
		return proclamation{string(r.GetKv().GetKey()), r.GetKv().GetCreateRevision(), r.GetKv().GetModRevision()}
	}
	return proclamation{}
}

func (p proclamation) precedes(other proclamation) bool {
	return cmp.Or(cmp.Compare(p.created, other.created), cmp.Compare(p.modified, other.modified)) < 0
}

// stream is what the caller takes for one Observe stream. It moves only while the caller waits in RecvMsg.
type stream struct {
	grpc.ClientStream // The first one, on which the caller sends.

	first   *attempt
	ctx     context.Context
	cancel  context.CancelFunc
	config  send.StreamConfig
	logIn   func(context.Context)
	running sync.WaitGroup // RecvMsg waits for it before it fails.

	setRequest    sync.Once
	request       message
	hasRequest    chan struct{} // Closed once there is a request.
	adviceChanged chan struct{} // The advice for some attempt has changed.

	// Only RecvMsg uses the following.
	responseType reflect.Type
	handover.Pair[*attempt]
	newest    *attempt // The latest replacement, also after it has taken over.
	move      handover.Move
	failures  int // Of replacements, since the current stream was last to stay.
	delivered proclamation
	err       error
}

// Open opens an Observe stream, whose goroutines end with ctx or when RecvMsg fails. logIn renews the caller's token if it can.
func Open(ctx context.Context, config send.StreamConfig, logIn func(context.Context)) (grpc.ClientStream, error) {
	s := &stream{config: config, logIn: logIn, hasRequest: make(chan struct{}), adviceChanged: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancel(ctx)
	s.first = s.newAttempt()
	opened, err := s.first.open()
	if err != nil {
		s.cancel()
		return nil, err
	}
	s.Current, s.ClientStream = s.first, opened
	return s, nil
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
		s.running.Go(func() { s.first.receive(s.ClientStream) })
	}
	for s.err == nil {
		if r, arrived := s.awaitResult(); arrived && s.take(r) {
			reflect.ValueOf(m).Elem().Set(reflect.ValueOf(r.response).Elem())
			return nil
		}
	}
	s.cancel()
	s.running.Wait()
	return s.err
}

// awaitResult returns the next result of either attempt, or false if something else has happened first.
func (s *stream) awaitResult() (_ result, arrived bool) {
	takeover := s.followAdvice()
	var fromReplacement <-chan result
	if s.Replacement != nil {
		fromReplacement = s.Replacement.results
	}
	select {
	case r := <-s.Current.results:
		return r, true
	case r := <-fromReplacement:
		return r, true
	case <-takeover:
		s.Promote()
	case <-s.adviceChanged:
	case <-s.ctx.Done():
		s.err = status.FromContextError(s.ctx.Err()).Err()
	}
	return result{}, false
}

// followAdvice keeps one replacement for as long as the stream should move. It returns when that takes over, or nil.
// On an ejected member that needs no response, because there is none while nobody is elected.
func (s *stream) followAdvice() <-chan time.Time {
	advice, since := s.Current.latestAdvice()
	if advice < inflight.Leave {
		s.DropReplacement()
		s.failures = 0
		return nil
	}
	if s.Replacement == nil || s.Replacement.mustMove() {
		s.openReplacement()
	}
	switch answered := s.Replacement.firstResponse; {
	case !answered.IsZero():
		return time.After(time.Until(answered.Add(probation)))
	case advice == inflight.Ejected:
		return time.After(time.Until(since.Add(maxEjectedStay)))
	}
	return nil
}

// take reports whether the caller gets the response of a result.
func (s *stream) take(r result) bool {
	if r.err != nil {
		s.onEnd(r.from, r.err)
		return false
	}
	s.running.Go(func() { r.from.receive(r.opened) })
	value, isFirst := proclamationOf(r.response), r.from.firstResponse.IsZero()
	if isFirst {
		r.from.firstResponse = time.Now()
	}
	// A replacement begins with the current value. If that seems older, the endpoints lead to another cluster now.
	isCurrent := isFirst && r.from == s.newest
	isRepeated := value == s.delivered && value != proclamation{}
	if isRepeated || value.precedes(s.delivered) && !isCurrent {
		return false
	}
	if next := s.Replacement; next != nil && next.firstResponse.IsZero() {
		s.DropReplacement() // It may have read an older value than this one.
	}
	s.delivered = value
	return true
}

func (s *stream) onEnd(a *attempt, err error) {
	switch {
	case rpc.IsNoLeader(err) && a == s.Replacement && !s.move.AwaitsLeader(time.Now(), err):
		s.err = err
	case a == s.Replacement:
		s.DropReplacement()
		s.failures++
	case s.Replacement != nil:
		s.Promote()
	case a != s.first && err == io.EOF:
		s.err = errCannotMove // etcd ends the stream without an error if it refuses the token.
	default:
		s.err = err
	}
}

func (s *stream) openReplacement() {
	s.DropReplacement()
	next, failures := s.newAttempt(), s.failures
	if s.Replacement, s.newest = next, next; failures == 0 {
		s.move = s.move.Next(time.Now())
	}
	s.running.Go(func() { next.run(failures) })
}

// Context implements grpc.ClientStream.
func (s *stream) Context() context.Context { return s.ctx }
