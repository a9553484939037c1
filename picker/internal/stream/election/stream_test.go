package election

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/teststream"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

type value = *v3electionpb.LeaderResponse

func valueOf(key string, created, modified int64) value {
	return &v3electionpb.LeaderResponse{Kv: &mvccpb.KeyValue{Key: []byte(key), CreateRevision: created, ModRevision: modified}}
}

// observer is a caller that always waits for its next value.
type observer struct {
	*testing.T
	cluster teststream.Cluster
	old     *teststream.Stream // It is on the ejected member.
	values  chan value
	end     chan error
}

// withMovingObserver runs a test on an observer that has had one value, and whose member has then been ejected.
func withMovingObserver(t *testing.T, first value, test func(*observer)) {
	synctest.Test(t, func(t *testing.T) {
		o := &observer{T: t, values: make(chan value, 1), end: make(chan error, 1)}
		ctx, request := token.With(t.Context(), teststream.OwnToken), &v3electionpb.LeaderRequest{Name: []byte("election")}
		client := reopen.NewClient(ctx, reopen.Observe, nil, send.Options{Caller: teststream.CallerWithNewerToken{}})
		s, err := Open(ctx, send.StreamConfig{Method: rpc.ObserveMethod, Open: o.cluster.Open}, client)
		if err != nil || s.SendMsg(request) != nil {
			t.Fatalf("cannot open the stream: %v", err)
		}
		go func() {
			for {
				v := &v3electionpb.LeaderResponse{}
				if err := s.RecvMsg(v); err != nil {
					o.end <- err
					return
				}
				o.values <- v
			}
		}()
		o.old = o.cluster.NewestStream()
		o.expectDelivered(o.old, first)
		o.old.Advise(inflight.Ejected)
		if next := o.cluster.NewestStream(); next == o.old || !proto.Equal(next.Request, request) {
			t.Fatal("no replacement has got the caller's request")
		}
		test(o)
	})
}

func (o *observer) expectDelivered(from *teststream.Stream, v value) {
	o.Helper()
	if from.Respond(v); len(o.values) == 0 || !proto.Equal(<-o.values, v) {
		o.Fatalf("the caller has not got {%v}", v)
	}
}

func (o *observer) expectHidden(from *teststream.Stream, v value) {
	o.Helper()
	if from.Respond(v); len(o.values) > 0 {
		o.Fatalf("the caller has got {%v}", <-o.values)
	}
}

func (o *observer) expectEnd(want error) {
	o.Helper()
	if len(o.end) == 0 {
		o.Fatalf("the stream goes on, want %v", want)
	}
	if got := <-o.end; !errors.Is(got, want) {
		o.Fatalf("the stream has ended with %v, want %v", got, want)
	}
}

// borrow has all members refuse the caller's token, and returns the replacement with the newer one.
func (o *observer) borrow() *teststream.Stream {
	o.cluster.RefuseEverywhere(rpctypes.ErrGRPCInvalidAuthToken)
	return o.cluster.NewestStream()
}

func TestEachValueComesOnceAndInOrderFromEitherStream(t *testing.T) {
	withMovingObserver(t, valueOf("a", 5, 5), func(o *observer) {
		next := o.cluster.NewestStream()
		o.expectHidden(next, valueOf("a", 5, 5))
		o.expectDelivered(o.old, valueOf("a", 5, 7))
		o.expectDelivered(o.old, valueOf("a", 5, 8))
		o.expectHidden(next, valueOf("a", 5, 7))
		o.expectDelivered(next, valueOf("b", 6, 6)) // The next leader has queued before those proclamations.
		o.expectHidden(o.old, valueOf("a", 5, 9))
		o.expectHidden(o.old, valueOf("b", 6, 6))
	})
}

func TestOlderValueOfARestoredClusterIsDelivered(t *testing.T) {
	withMovingObserver(t, valueOf("b", 6, 6), func(o *observer) {
		o.expectDelivered(o.cluster.NewestStream(), valueOf("a", 5, 5))
	})
}

func TestOvertakenFirstValueIsNotTakenForARestore(t *testing.T) {
	withMovingObserver(t, valueOf("a", 5, 5), func(o *observer) {
		overtaken := o.cluster.NewestStream()
		o.expectDelivered(o.old, valueOf("b", 6, 6))
		o.expectHidden(overtaken, valueOf("a", 5, 5))
		o.expectDelivered(o.cluster.NewestStream(), valueOf("b", 6, 7))
	})
}

func TestValuesThatCannotBeComparedAreAllDelivered(t *testing.T) {
	opaque := &v3electionpb.LeaderResponse{}
	withMovingObserver(t, opaque, func(o *observer) { o.expectDelivered(o.old, opaque) })
}

func TestBorrowedTokenContinuesTheCurrentLeader(t *testing.T) {
	withMovingObserver(t, valueOf("a", 5, 5), func(o *observer) { o.expectDelivered(o.borrow(), valueOf("a", 5, 6)) })
}

func TestBorrowedTokenShowsNoOtherLeader(t *testing.T) {
	for name, values := range map[string][2]value{
		"another key":          {valueOf("a", 5, 5), valueOf("b", 5, 6)},
		"the key's next turn":  {valueOf("a", 5, 5), valueOf("a", 6, 6)},
		"values without a key": {{}, {}},
	} {
		t.Run(name, func(t *testing.T) {
			withMovingObserver(t, values[0], func(o *observer) {
				o.old.Fail(io.EOF)
				o.expectHidden(o.borrow(), values[1])
				if got := o.cluster.NewestStream().Token(); got != teststream.OwnToken {
					o.Fatalf("the next stream has the token %q", got)
				}
				o.cluster.RefuseEverywhere(rpctypes.ErrGRPCInvalidAuthToken)
				o.expectEnd(rpctypes.ErrGRPCInvalidAuthToken)
			})
		})
	}
}

func TestEndAfterAMoveIsAnError(t *testing.T) {
	withMovingObserver(t, valueOf("a", 5, 5), func(o *observer) {
		o.expectHidden(o.cluster.NewestStream(), valueOf("a", 5, 5))
		time.Sleep(probation)
		o.cluster.NewestStream().Fail(io.EOF)
		o.expectEnd(errCannotMove)
	})
}
