package download

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// listCluster opens the gRPC streams of streamed lists. They stay in flight.
type listCluster struct {
	picker   balancer.Picker
	options  send.Options
	answers  [][]error // What the next streams return. Further ones have one chunk.
	attempts []*inflight.Call
}

func (c *listCluster) openAttempt(ctx context.Context) (grpc.ClientStream, error) {
	results := []error{nil}
	if len(c.answers) > 0 {
		results, c.answers = c.answers[0], c.answers[1:]
	}
	c.attempts = append(c.attempts, ctx.(*inflight.Call))
	_, err := c.picker.Pick(balancer.PickInfo{Ctx: ctx})
	return &scriptedStream{results: results}, err
}

func (c *listCluster) open(ctx context.Context) grpc.ClientStream {
	s, _ := Open(ctx, send.StreamConfig{Method: pb.KV_RangeStream_FullMethodName, Open: c.openAttempt, Options: c.options})
	return s
}

// list returns a stream that has been sent its request.
func (c *listCluster) list(t *testing.T, serializable bool) grpc.ClientStream {
	s := c.open(t.Context())
	if err := s.SendMsg(&pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("b"), Serializable: serializable}); err != nil {
		t.Fatal(err)
	}
	return s
}

func (c *listCluster) member(attempt int) *inflight.Conn {
	conn, _ := c.attempts[attempt].LatestSend()
	return conn
}

// lastChunk is filled in advance, because a scriptedStream leaves the message alone.
func lastChunk() *pb.RangeStreamResponse {
	return &pb.RangeStreamResponse{RangeResponse: &pb.RangeResponse{Header: &pb.ResponseHeader{MemberId: 1, Revision: 9}}}
}

func TestListGoesToTheMemberWithFewestLists(t *testing.T) {
	c := &listCluster{picker: threeMembers(), options: send.Options{Caller: send.UnknownCaller{}}}
	_ = c.list(t, false).RecvMsg(lastChunk()) // Its member has the newest revision now.
	for range 2 {
		c.list(t, true)
	}
	for range 4 {
		c.list(t, false)
	}
	lists := []int32{c.member(0).Ranges(), c.member(3).Ranges(), c.member(4).Ranges()}
	if want := []int32{3, 2, 2}; !slices.Equal(lists, want) {
		t.Errorf("the members have %v lists, want %v: the serializable ones follow the first, and the others avoid them", lists, want)
	}
}

func TestListIsRepeatedOnlyBeforeItsFirstChunk(t *testing.T) {
	changed, future := rpctypes.ErrGRPCLeaderChanged, rpctypes.ErrGRPCFutureRev
	for name, tt := range map[string]struct {
		serializable bool
		answers      [][]error
		want         error
	}{
		"a new leader":                    {false, [][]error{{changed}, {changed}, {nil, changed}}, changed},
		"a member that lags":              {true, [][]error{{future}, {nil, changed}}, changed},
		"a revision that no member has":   {true, [][]error{{future}, {future}}, future},
		"the same in a linearizable list": {false, [][]error{{future}}, future},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &listCluster{picker: threeMembers(), answers: tt.answers}
			s := c.list(t, tt.serializable)
			err := s.RecvMsg(lastChunk())
			if err == nil {
				err = s.RecvMsg(lastChunk())
			}
			if !errors.Is(err, tt.want) || len(c.attempts) != len(tt.answers) {
				t.Errorf("%s: got %v after %d attempts, want %v after %d", name, err, len(c.attempts), tt.want, len(tt.answers))
			}
		})
	}
}

func TestReceiverWaitsForTheRequest(t *testing.T) {
	for name, tt := range map[string]struct {
		act      func(grpc.ClientStream, context.CancelFunc)
		want     codes.Code
		attempts int
	}{
		"the request arrives":   {func(s grpc.ClientStream, _ context.CancelFunc) { _ = s.SendMsg(&pb.RangeRequest{}) }, codes.OK, 1},
		"the caller sends none": {func(s grpc.ClientStream, _ context.CancelFunc) { _ = s.CloseSend() }, codes.Unknown, 1},
		"the caller gives up":   {func(_ grpc.ClientStream, cancel context.CancelFunc) { cancel() }, codes.Canceled, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			c := &listCluster{picker: threeMembers()}
			s, received := c.open(ctx), make(chan error)
			go func() { received <- s.RecvMsg(lastChunk()) }()
			synctest.Wait()
			tt.act(s, cancel)
			if err := <-received; status.Code(err) != tt.want || len(c.attempts) != tt.attempts {
				t.Errorf("%s: got %v after %d attempts, want the code %v after %d", name, err, len(c.attempts), tt.want, tt.attempts)
			}
		})
	}
}

func TestPolicyCountsNoSilenceBetweenTwoReceives(t *testing.T) {
	c := &listCluster{picker: threeMembers(), options: send.Options{AnswersKeepalive: true}}
	if err := c.list(t, false).RecvMsg(lastChunk()); err != nil {
		t.Fatal(err)
	}
	if state := c.member(0).SampleTraffic().Calls[0]; !state.IsDownloading || !state.FailIfSilent || !state.ReceivingSince.IsZero() {
		t.Errorf("the policy sees %+v, want a download that may be ended, but for which nobody waits", state)
	}
}

func TestFailureToOpenReachesSenderAndReceiver(t *testing.T) {
	fail := func(context.Context) (grpc.ClientStream, error) { return nil, inflight.ErrNoMember }
	s, _ := Open(t.Context(), send.StreamConfig{Method: pb.KV_RangeStream_FullMethodName, Open: fail})
	sendErr := s.SendMsg(&pb.RangeRequest{})
	_, headerErr := s.Header()
	for _, err := range []error{sendErr, headerErr, s.RecvMsg(lastChunk())} {
		if !errors.Is(err, inflight.ErrNoMember) {
			t.Errorf("got %v, want %v", err, inflight.ErrNoMember)
		}
	}
	if s.CloseSend() != nil || s.Trailer() != nil || s.Context() != t.Context() {
		t.Error("a stream that could not be opened has a result of a gRPC stream")
	}
}
