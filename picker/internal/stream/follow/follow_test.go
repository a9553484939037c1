package follow

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/teststream"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const testProbation = time.Second

var (
	errBroken = status.Error(codes.Unavailable, "the connection has broken")
	errToken  = rpctypes.ErrGRPCInvalidAuthToken
)

type reply = emptypb.Empty

// loginCounter stands for the channel of clientv3, which logs in for each stream.
type loginCounter struct {
	grpc.ClientConnInterface
	logins int
}

func (c *loginCounter) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	c.logins++
	return nil, io.EOF
}

// fixture is the source of a stream, and a caller that always waits for its next response.
type fixture struct {
	*testing.T
	cluster teststream.Cluster
	channel loginCounter
	first   *teststream.Stream
	cancel  context.CancelFunc

	responses chan Response[*reply]
	end       chan error
}

func (f *fixture) Open(ctx context.Context, placement send.StreamConfig) (*send.Stream, error) {
	placement.Open = f.cluster.Open
	return send.OpenStream(ctx, placement)
}

func (f *fixture) Reopen(ctx context.Context, placement send.StreamConfig) (*send.Stream, error) {
	return f.Open(ctx, placement)
}

func (*fixture) Receive(s *send.Stream) (*reply, error) {
	r := &reply{}
	return r, s.RecvMsg(r)
}

// withNewStream runs a test in a bubble, which ends well only if the stream leaves no goroutine behind.
func withNewStream(t *testing.T, kind reopen.Kind, caller send.Caller, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(token.With(t.Context(), teststream.OwnToken))
		f := &fixture{T: t, cancel: cancel, responses: make(chan Response[*reply], 10), end: make(chan error, 1)}
		s, err := Open(ctx, reopen.NewClient(ctx, kind, &f.channel, send.Options{Caller: caller}), f, testProbation)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			r, err := s.Next()
			for ; err == nil; r, err = s.Next() {
				f.responses <- r
			}
			f.end <- err
		}()
		f.first = f.cluster.NewestStream()
		test(f)
	})
}

// withStream is like withNewStream, for an Observe stream that has had a response.
func withStream(t *testing.T, test func(*fixture)) {
	withNewStream(t, reopen.Observe, send.UnknownCaller{}, func(f *fixture) {
		f.respond(f.first)
		test(f)
	})
}

// respond returns what the caller gets for a response of the member.
func (f *fixture) respond(s *teststream.Stream) Response[*reply] {
	f.Helper()
	if s.Respond(&reply{}); len(f.responses) != 1 {
		f.Fatalf("the caller got %d responses, want one", len(f.responses))
	}
	return <-f.responses
}

// move gives the advice to the first stream, and returns its replacement.
func (f *fixture) move(advice inflight.Advice) *teststream.Stream {
	f.Helper()
	f.first.Advise(advice)
	next := f.cluster.NewestStream()
	f.expectOpen(f.first, next)
	return next
}

func (f *fixture) expectOpen(want ...*teststream.Stream) {
	f.Helper()
	if got := f.cluster.OpenStreams(); !slices.Equal(got, want) {
		f.Fatalf("the open streams are %v, want %v", got, want)
	}
}

// expectOpenFor fails unless exactly these streams are open until just before d is over. It returns after d.
func (f *fixture) expectOpenFor(d time.Duration, want ...*teststream.Stream) {
	f.Helper()
	time.Sleep(d - time.Nanosecond)
	f.expectOpen(want...)
	time.Sleep(time.Nanosecond)
}

func (f *fixture) expectEnd(want error) {
	f.Helper()
	if f.expectOpen(); len(f.end) == 0 {
		f.Fatalf("the stream goes on, want %v", want)
	}
	if got := <-f.end; got.Error() != want.Error() {
		f.Fatalf("the stream has ended with %v, want %v", got, want)
	}
}

func TestOldStreamServesUntilItsReplacementHasPassedTheProbation(t *testing.T) {
	for _, advice := range []inflight.Advice{inflight.Leave, inflight.Ejected} {
		withStream(t, func(f *fixture) {
			next := f.move(advice)
			if f.respond(f.first).IsFresh || !f.respond(next).IsFresh || f.respond(next).IsFresh {
				f.Error("only the first response of the replacement should be fresh")
			}
			f.expectOpenFor(testProbation, f.first, next)
			f.expectOpen(next)
		})
	}
}

func TestLateFirstResponseOfTheOldStreamIsNotFresh(t *testing.T) {
	withNewStream(t, reopen.Observe, send.UnknownCaller{}, func(f *fixture) {
		if f.respond(f.move(inflight.Ejected)); f.respond(f.first).IsFresh {
			f.Error("the response is fresh")
		}
	})
}

func TestStreamStaysOnAMemberThatIsOnlySuspect(t *testing.T) {
	withStream(t, func(f *fixture) {
		f.move(inflight.Ejected)
		f.first.Advise(inflight.Hedge)
		f.expectOpenFor(time.Hour, f.first)
	})
}

func TestReplacementLeavesAFailingMemberToo(t *testing.T) {
	withStream(t, func(f *fixture) {
		second := f.move(inflight.Leave)
		if f.move(inflight.Ejected) != second {
			f.Fatal("a replacement on a healthy member was dropped")
		}
		if second.Advise(inflight.Leave); f.move(inflight.Ejected) == second {
			f.Error("the replacement stays on a draining member")
		}
	})
}

func TestBrokenStreamIsReopenedAfterAPause(t *testing.T) {
	withStream(t, func(f *fixture) {
		f.first.Fail(errBroken)
		f.expectOpenFor(failurePause)
		if !f.respond(f.cluster.NewestStream()).IsFresh {
			f.Error("the first response is not fresh")
		}
	})
}

func TestReplacementTakesOverWhenTheOldStreamEnds(t *testing.T) {
	withStream(t, func(f *fixture) {
		next := f.move(inflight.Ejected)
		f.first.Fail(errToken)
		f.expectOpen(next)
		f.respond(next)
	})
}

func TestFailedReplacementLeavesTheOldStreamOpen(t *testing.T) {
	for err, pause := range map[error]time.Duration{errBroken: failurePause, rpctypes.ErrGRPCPermissionDenied: refusalPause} {
		withStream(t, func(f *fixture) {
			f.move(inflight.Leave).Fail(err)
			f.expectOpenFor(pause, f.first)
			f.expectOpen(f.first, f.cluster.NewestStream())
		})
	}
}

func TestReplacementThatEndsInItsProbationCountsAsRefused(t *testing.T) {
	withStream(t, func(f *fixture) {
		next := f.move(inflight.Leave)
		f.respond(next)
		next.Fail(io.EOF)
		f.expectOpen(f.first, f.cluster.NewestStream())
	})
}

func TestHowLongAStreamStaysIfNoOtherMemberAcceptsItsToken(t *testing.T) {
	for _, tt := range []struct {
		kind   reopen.Kind
		advice inflight.Advice
		leaves bool
	}{{reopen.Observe, inflight.Ejected, true}, {reopen.Observe, inflight.Leave, false}, {reopen.Lock, inflight.Leave, true}} {
		withNewStream(t, tt.kind, send.UnknownCaller{}, func(f *fixture) {
			f.respond(f.first)
			f.move(tt.advice)
			f.cluster.RefuseEverywhere(errToken)
			f.expectOpenFor(refusalPause, f.first)
			f.expectOpenFor(reopen.MediumStay-refusalPause, f.first, f.cluster.NewestStream())
			if f.cluster.RefuseEverywhere(io.EOF); tt.leaves {
				f.expectEnd(errToken) // The earlier refusals explain those without a reason.
			} else {
				f.expectOpen(f.first)
			}
		})
	}
}

func TestOnlyAStreamThatEtcdHasAllowedBorrowsAToken(t *testing.T) {
	withNewStream(t, reopen.Observe, teststream.CallerWithNewerToken{}, func(f *fixture) {
		f.cluster.RefuseEverywhere(errToken)
		f.expectEnd(errToken)
	})
	withNewStream(t, reopen.Observe, teststream.CallerWithNewerToken{}, func(f *fixture) {
		own := f.respond(f.first)
		f.move(inflight.Ejected)
		f.cluster.RefuseEverywhere(errToken)
		next := f.cluster.NewestStream()
		if borrowed := f.respond(next); own.IsBorrowed || !borrowed.IsBorrowed || next.Token() != teststream.NewerToken {
			f.Errorf("got %+v, and then %+v with the token %q", own, borrowed, next.Token())
		}
	})
}

func TestLibraryLogsInAfterARefusal(t *testing.T) {
	withNewStream(t, reopen.Observe, nil, func(f *fixture) {
		f.first.Fail(errToken)
		f.expectOpenFor(failurePause)
		if f.respond(f.cluster.NewestStream()); f.channel.logins != 1 {
			f.Errorf("%d logins, want one", f.channel.logins)
		}
	})
}

func TestHowAStreamEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		cause func(*fixture)
		want  error
	}{
		"etcd ends it":            {func(f *fixture) { f.first.Fail(io.EOF) }, io.EOF},
		"its caller cancels it":   {func(f *fixture) { f.cancel() }, status.FromContextError(context.Canceled).Err()},
		"the old stream is done":  {func(f *fixture) { f.move(inflight.Leave); f.first.Fail(ErrDone) }, ErrDone},
		"the replacement is done": {func(f *fixture) { f.move(inflight.Leave).Fail(ErrDone) }, ErrDone},
		"etcd ends it after a move": {func(f *fixture) {
			f.move(inflight.Leave).Fail(errToken) // The response that follows makes this no explanation.
			f.respond(f.cluster.NewestStream())
			time.Sleep(testProbation)
			f.cluster.NewestStream().Fail(io.EOF)
		}, reopen.ErrUnexplained},
		"its move finds no leader for long": {func(f *fixture) {
			next := f.move(inflight.Leave)
			time.Sleep(5 * time.Second)
			next.Fail(rpctypes.ErrGRPCNoLeader)
		}, rpctypes.ErrGRPCNoLeader},
	} {
		t.Run(name, func(t *testing.T) {
			withStream(t, func(f *fixture) {
				tt.cause(f)
				f.expectEnd(tt.want)
			})
		})
	}
}
