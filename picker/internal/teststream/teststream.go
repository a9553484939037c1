// Package teststream is for the picker's tests, and lets one in a synctest bubble play the policy and the members of a
// stream that moves itself.
package teststream

import (
	"context"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/leaselog"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// message is a protobuf message. gRPC takes no narrower type.
type message = any

// Cluster has three members and a quorum. The zero value is ready for use.
type Cluster struct {
	inflight.Policy // Streams do not use its other methods.
	members         [3]inflight.Conn
	highWater       inflight.HighWater

	mu      sync.Mutex
	streams []*Stream
}

// HighWater implements inflight.Policy.
func (c *Cluster) HighWater() *inflight.HighWater { return &c.highWater }

// HasUntried implements inflight.Policy.
func (c *Cluster) HasUntried(_ rpc.Request, refusers inflight.Refusers) bool {
	return len(refusers) < len(c.members)
}

// SeesOutage implements inflight.Policy.
func (*Cluster) SeesOutage() bool { return false }

// SeesQuorumAtInterval implements inflight.Policy.
func (*Cluster) SeesQuorumAtInterval() bool { return false }

// ElectedSince implements inflight.Policy.
func (*Cluster) ElectedSince(time.Time) bool { return false }

// Incidents implements inflight.Policy.
func (*Cluster) Incidents() *incident.Log { return nil }

// Leases implements inflight.Policy.
func (*Cluster) Leases() *leaselog.Monitor { return nil }

// Open is a send.Opener. It places the stream on the first member that has not refused it.
func (c *Cluster) Open(ctx context.Context) (grpc.ClientStream, error) {
	if ctx.Err() != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	call, _ := inflight.CallOf(ctx)
	done := call.Track(&c.members[len(call.Refusers)], inflight.Placement{Started: time.Now(), Policy: c})
	context.AfterFunc(ctx, func() { done(balancer.DoneInfo{}) })
	s := &Stream{call: call, responses: make(chan proto.Message, 1), failure: make(chan error, 1)}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.streams = append(c.streams, s)
	return s, nil
}

// OpenStreams returns the streams that are open once all goroutines wait, oldest first.
func (c *Cluster) OpenStreams() []*Stream {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.streams), func(s *Stream) bool { return s.call.Err() != nil })
}

// NewestStream returns the last of the open streams. There must be one.
func (c *Cluster) NewestStream() *Stream {
	open := c.OpenStreams()
	return open[len(open)-1]
}

// RefuseEverywhere has each member in turn end the newest stream with err.
func (c *Cluster) RefuseEverywhere(err error) {
	for range len(c.members) {
		c.NewestStream().Fail(err)
	}
}

// Stream is one gRPC stream. The methods by which a test acts on it return when all goroutines wait.
type Stream struct {
	grpc.ClientStream
	// Request is the latest that the stream was sent.
	Request proto.Message

	call      *inflight.Call
	responses chan proto.Message
	failure   chan error
}

// SendMsg implements grpc.ClientStream.
func (s *Stream) SendMsg(m message) error {
	s.Request = m.(proto.Message)
	return nil
}

// CloseSend implements grpc.ClientStream.
func (*Stream) CloseSend() error { return nil }

// RecvMsg implements grpc.ClientStream.
func (s *Stream) RecvMsg(m message) error {
	select {
	case response := <-s.responses:
		proto.Merge(m.(proto.Message), response)
		return nil
	case err := <-s.failure:
		return err
	case <-s.call.Done():
		return status.FromContextError(s.call.Err()).Err()
	}
}

// Token returns the one with which the stream was opened.
func (s *Stream) Token() string { return token.Of(s.call) }

// Respond sends a response from the member.
func (s *Stream) Respond(response proto.Message) {
	s.responses <- response
	synctest.Wait()
}

// Fail ends the stream from the member's side.
func (s *Stream) Fail(err error) {
	s.failure <- err
	synctest.Wait()
}

// Advise gives the policy's advice about the stream's member.
func (s *Stream) Advise(advice inflight.Advice) {
	s.call.Stream.Mover.Advise(advice)
	synctest.Wait()
}

// OwnToken is for the caller of a stream, and NewerToken is from a later login on its connection.
const OwnToken, NewerToken = "own", "newer"

// CallerWithNewerToken is a client of the gateway whose streams can borrow [NewerToken].
type CallerWithNewerToken struct{ send.UnknownCaller }

// NewestToken implements send.Caller.
func (CallerWithNewerToken) NewestToken(string) string { return NewerToken }
