// Package election moves the stream of etcd's Observe RPC off a failing member. Package handover explains attempts and
// replacements.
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

// ObserveMethod is the full name of the Observe RPC. Its generated code is in etcd's server module, which a client must not
// import.
const ObserveMethod = "/v3electionpb.Election/Observe"

// maxEjectedStay is how long a stream stays on an ejected member while no replacement responds. If the caller's token has
// expired, no other member accepts the stream, so it is worth waiting for a stalled member to recover.
const maxEjectedStay = 10 * time.Second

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

// stream is the grpc.ClientStream that the caller gets. It stays the same while the attempts behind it change. It has no
// goroutine of its own, and so moves only while the caller waits in RecvMsg.
type stream struct {
	grpc.ClientStream // The gRPC stream of the first attempt, on which the caller sends its one request.

	first   *attempt
	ctx     context.Context
	cancel  context.CancelFunc
	config  send.StreamConfig
	logIn   func(context.Context)
	running sync.WaitGroup // It counts the goroutines of the attempts. RecvMsg waits for them before it fails.

	setRequest    sync.Once
	request       message       // The caller's request, which each replacement sends again.
	hasRequest    chan struct{} // It is closed when request has been set.
	adviceChanged chan struct{} // A value in it means that the advice for one of the attempts has changed.

	// Only RecvMsg uses the following fields.
	responseType reflect.Type
	handover.Pair[*attempt]
	newest    *attempt      // The latest replacement, also after it has been promoted.
	move      handover.Move // The move that it belongs to.
	failures  int           // How many replacements have failed since the current attempt was told to move.
	delivered proclamation  // The latest value that the caller has received.
	err       error         // Why the stream has ended, or nil.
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

// awaitResult waits for the next result of either attempt. It returns false if the advice changes, the replacement is
// promoted or the context ends first.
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

// followAdvice keeps one replacement open for as long as the current attempt has to move. It returns a timer for the
// promotion of that replacement, or nil.
//
// A replacement is promoted after its first response and the probation. While the election has no leader, etcd sends no
// response at all. So after maxEjectedStay on an ejected member, it is promoted without one.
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

// take handles a result, and reports whether its response is to be returned to the caller. It is not if the caller has
// already had that value or a newer one.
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
	// The first response of a replacement is the current value. If that looks older than the last one, the endpoints now
	// lead to another cluster, and the caller has to get it all the same.
	isCurrent := isFirst && r.from == s.newest
	isRepeated := value == s.delivered && value != proclamation{}
	if isRepeated || value.precedes(s.delivered) && !isCurrent {
		return false
	}
	if next := s.Replacement; next != nil && next.firstResponse.IsZero() {
		s.DropReplacement() // Its first response may be older than this value, and would be taken for the current one.
	}
	s.delivered = value
	return true
}

// onEnd handles an attempt that has ended with err. The stream continues on the other attempt if it can.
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
		s.err = errCannotMove // etcd ends the stream without an error if it rejects the token.
	default:
		s.err = err
	}
}

// openReplacement opens a new replacement in place of any earlier one.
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
