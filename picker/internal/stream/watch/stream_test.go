package watch

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// fakeChannel opens fake streams, and answers logins and reads. Its members have no reliable progress replies.
type fakeChannel struct {
	picker     balancer.Picker // Nil unless the streams are assigned to members.
	opened     chan *fakeStream
	logins     atomic.Int32
	term       atomic.Uint64 // In all headers.
	reads      atomic.Int32
	readErrors chan error // What the next reads fail with.
	readTime   time.Duration
}

func (c *fakeChannel) header() *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: 1, MemberId: 1, RaftTerm: c.term.Load(), Revision: 10}
}

func (c *fakeChannel) Invoke(ctx context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	switch r := reply.(type) {
	case *pb.RangeResponse:
		if c.readTime > 0 && !send.Sleep(ctx, c.readTime) {
			return ctx.Err()
		}
		r.Header = c.header()
		if c.reads.Add(1); len(c.readErrors) > 0 {
			return <-c.readErrors
		}
	case *pb.StatusResponse:
		r.Header = c.header()
	}
	return nil
}

func (c *fakeChannel) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	c.logins.Add(1)
	return compat.LoggedIn(ctx), nil
}

func (c *fakeChannel) open(ctx context.Context) (grpc.ClientStream, error) {
	if c.picker != nil {
		if _, err := c.picker.Pick(balancer.PickInfo{Ctx: ctx}); err != nil {
			return nil, err
		}
	}
	s := &fakeStream{ctx: ctx, channel: c, requests: make(chan *pb.WatchRequest, 10), responses: make(chan *pb.WatchResponse, 100)}
	c.opened <- s
	return s, nil
}

type fakeStream struct {
	grpc.ClientStream
	ctx       context.Context
	channel   *fakeChannel
	requests  chan *pb.WatchRequest
	responses chan *pb.WatchResponse // Closing it breaks the stream.
	endsWith  error                  // If it is set before responses is closed, the stream ends with it instead.
}

func (s *fakeStream) Context() context.Context { return s.ctx }

func (s *fakeStream) SendMsg(m any) error {
	s.requests <- m.(*pb.WatchRequest)
	return nil
}

func (s *fakeStream) RecvMsg(m any) error {
	select {
	case r, open := <-s.responses:
		if !open {
			return cmp.Or(s.endsWith, status.Error(codes.Unavailable, "broken"))
		}
		proto.Merge(m.(*pb.WatchResponse), r)
		return nil
	case <-s.ctx.Done():
		return status.FromContextError(s.ctx.Err()).Err()
	}
}

// answer creates the next watch, or refuses it.
func (s *fakeStream) answer(refusal error) {
	<-s.requests
	r := &pb.WatchResponse{Header: s.channel.header(), Created: true}
	if refusal != nil {
		r.WatchId, r.Canceled, r.CancelReason = -1, true, refusal.Error()
	}
	s.responses <- r
}

func (s *fakeStream) fail(err error) {
	s.endsWith = err
	close(s.responses)
}

func (s *fakeStream) sendEvent(revision int64) {
	s.responses <- &pb.WatchResponse{Header: s.channel.header(), Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{ModRevision: revision}}}}
}

// fixture is a stream with one watch that has had the event of revision 11.
type fixture struct {
	*testing.T
	*fakeChannel
	stream *stream
	first  *fakeStream
}

func withOneWatch(t *testing.T, test func(fixture)) { withOneWatchOf(t, nil, nil, test) }

// withOneWatchOf takes the client of the gateway or nil, and the metadata of its stream.
func withOneWatchOf(t *testing.T, caller send.Caller, md metadata.MD, test func(fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := fixture{T: t, fakeChannel: &fakeChannel{opened: make(chan *fakeStream, 100), readErrors: make(chan error, 10)}}
		f.term.Store(5)
		if ctx := metadata.NewOutgoingContext(t.Context(), md); caller == nil {
			f.stream, _ = openForClientv3(ctx, f.fakeChannel, f.open, f.open)
		} else {
			f.stream, _ = new(Interceptor).openForGateway(ctx, f.fakeChannel, f.open, f.open, send.Options{Caller: caller})
		}
		_ = f.stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}})
		f.first = <-f.opened
		f.first.answer(nil)
		f.first.sendEvent(11)
		f.receive()
		f.expectEvent(11)
		test(f)
	})
}

func (f fixture) receive() *pb.WatchResponse {
	f.Helper()
	r := &pb.WatchResponse{}
	if err := f.stream.RecvMsg(r); err != nil {
		f.Fatal(err)
	}
	return r
}

func (f fixture) expectEvent(revision int64) {
	f.Helper()
	if r := f.receive(); len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
		f.Fatalf("got %v, want the event of revision %d", r, revision)
	}
}

func (f fixture) advise(advice inflight.Advice) {
	f.stream.mu.Lock()
	current := f.stream.Current
	f.stream.mu.Unlock()
	current.Advise(advice)
}

func TestOldStreamDeliversUntilItsReplacementHasCaughtUp(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		f.advise(inflight.Leave)
		second := <-f.opened
		time.Sleep(time.Second)
		f.first.sendEvent(12)
		f.expectEvent(12)
		second.answer(nil)
		second.sendEvent(12)
		second.sendEvent(13)
		f.expectEvent(13)
		if time.Sleep(2 * time.Second); f.first.ctx.Err() == nil || second.ctx.Err() != nil || f.logins.Load() > 0 {
			f.Errorf("the streams have ended with %v and %v after %d logins, want only the first to end, and no login", f.first.ctx.Err(), second.ctx.Err(), f.logins.Load())
		}
	})
}

func TestReplacementIsDroppedWhenTheMemberRecovers(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		f.advise(inflight.Hedge)
		second := <-f.opened
		if f.advise(inflight.Stay); second.ctx.Err() == nil || f.first.ctx.Err() != nil {
			f.Error("the wrong stream is open")
		}
	})
}

// The new member accepts the stream and ends it later, and all further attempts are refused.
func TestMoveWaitsForALeaderOnlyOnce(t *testing.T) {
	for lifetime := time.Duration(0); lifetime < 5*time.Second; lifetime += 400 * time.Millisecond {
		withOneWatch(t, func(f fixture) {
			began := time.Now()
			close(f.first.responses)
			second := <-f.opened
			second.answer(nil)
			time.Sleep(lifetime)
			second.fail(rpctypes.ErrGRPCNoLeader)
			for synctest.Wait(); f.stream.ctx.Err() == nil && time.Since(began) < time.Minute; synctest.Wait() {
				(<-f.opened).fail(rpctypes.ErrGRPCNoLeader)
			}
			err, took, want := f.awaitEnd(), time.Since(began), max(lifetime, 3*time.Second)
			if !errors.Is(err, rpctypes.ErrGRPCNoLeader) || took < want || took > want+2*maxReopenPause {
				f.Errorf("the member keeps the stream for %v: it ends with %v after %v, want no leader after %v", lifetime, err, took, want)
			}
		})
	}
}

func TestWatchThatCannotMoveEndsOnlyAfterALongStall(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		began := time.Now()
		f.advise(inflight.Ejected)
		for range 2 { // The second replacement has a new token.
			(<-f.opened).answer(rpctypes.ErrGRPCPermissionDenied)
		}
		first, _, _ := f.receive(), f.receive(), f.receive() // See compat.Injection.
		if took := time.Since(began); took < maxEjectedStay || first.CancelReason != rpctypes.ErrPermissionDenied.Error() || f.logins.Load() != 1 {
			f.Errorf("got %v after %v and %d logins", first, took, f.logins.Load())
		}
	})
}

func TestBrokenStreamIsReopenedWithANewTokenIfItHasTo(t *testing.T) {
	for _, isHeld := range []bool{false, true} {
		withOneWatch(t, func(f fixture) {
			close(f.first.responses)
			if isHeld {
				close((<-f.opened).responses) // Package heldtoken ends this attempt, and has the next one rejected.
			}
			(<-f.opened).answer(rpctypes.ErrGRPCInvalidAuthToken)
			third := <-f.opened
			third.answer(nil)
			third.sendEvent(12)
			if f.expectEvent(12); f.logins.Load() != 1 {
				f.Errorf("%d logins, want one", f.logins.Load())
			}
		})
	}
}

func TestEveryRefusalOfTheTokenCausesALogin(t *testing.T) {
	for _, refusal := range []error{rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCAuthOldRevision, rpctypes.ErrGRPCUserEmpty} {
		withOneWatchOf(t, send.UnknownCaller{}, nil, func(f fixture) {
			close(f.first.responses)
			go func() {
				for ctx := f.Context(); ctx.Err() == nil; {
					select {
					case replacement := <-f.opened:
						replacement.answer(refusal)
					case <-ctx.Done():
					}
				}
			}()
			if err := f.stream.RecvMsg(&pb.WatchResponse{}); !resumesInClient(err) {
				f.Errorf("%v: the client of the gateway got %v, want it to resume after its last event on a new stream", refusal, err)
			}
		})
	}
}

func TestRestoredClusterIsLeftToClientv3(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		f.term.Store(2)
		close(f.first.responses)
		second := <-f.opened
		second.answer(nil)
		second.sendEvent(12)
		if err := f.stream.RecvMsg(&pb.WatchResponse{}); err != errOtherHistory {
			f.Errorf("got %v, want the stream to end", err)
		}
	})
}

// The current attempt gets no response, although nothing is wrong with its member.
func TestRestoreThatOnlyTheReplacementFindsIsLeftToClientv3(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		f.term.Store(2)
		close(f.first.responses)
		<-f.opened
		f.advise(inflight.Spread)
		(<-f.opened).answer(nil)
		if err := f.awaitEnd(); err != errOtherHistory {
			f.Errorf("got %v, want the stream to end", err)
		}
	})
}

func TestClientThatDoesNotReadHoldsTheMemberBack(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		for i := range int64(100) {
			f.first.sendEvent(12 + i)
		}
		if synctest.Wait(); len(f.first.responses) < 100-2*maxUndelivered {
			f.Errorf("only %d of 100 responses are left at the member", len(f.first.responses))
		}
		for i := range int64(100) {
			f.expectEvent(12 + i)
		}
	})
}

// The stream breaks, its token has expired, and the stream with the new token breaks before it has caught up.
func TestWatchSurvivesABreakOfTheStreamWithTheNewToken(t *testing.T) {
	withOneWatch(t, func(f fixture) {
		close(f.first.responses)
		(<-f.opened).answer(rpctypes.ErrGRPCInvalidAuthToken)
		renewed := <-f.opened
		renewed.answer(nil)
		renewed.sendEvent(12)
		f.expectEvent(12)
		close(renewed.responses)
		synctest.Wait()
		f.stream.mu.Lock()
		defer f.stream.mu.Unlock()
		if r, ok := f.stream.session.TakeResponse(); ok {
			f.Errorf("the watch ends: %v", r)
		}
	})
}
