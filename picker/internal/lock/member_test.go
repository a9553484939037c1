package lock

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/teststream"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const txn, read, watch = pb.KV_Txn_FullMethodName, pb.KV_Range_FullMethodName, pb.Watch_Watch_FullMethodName

// fakePolicy places every call. It is a stats handler, because the requests of a lock bypass all interceptors.
type fakePolicy struct {
	teststream.Cluster
	newest        inflight.Newest
	closingWrites inflight.ClosingWrites
	inOutage      bool
}

func (p *fakePolicy) SeesOutage() bool { return p.inOutage }

func (p *fakePolicy) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	c, _ := inflight.CallOf(ctx)
	c.Track(&inflight.Conn{}, inflight.Placement{Started: time.Now(), Policy: p})(balancer.DoneInfo{})
	return ctx
}

func (*fakePolicy) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*fakePolicy) HandleRPC(context.Context, stats.RPCStats)                         {}
func (*fakePolicy) HandleConn(context.Context, stats.ConnStats)                       {}

func (p *fakePolicy) Newest() *inflight.Newest                     { return &p.newest }
func (p *fakePolicy) ClosingWrites() *inflight.ClosingWrites       { return &p.closingWrites }
func (*fakePolicy) HasUntried(rpc.Request, inflight.Refusers) bool { return false }
func (*fakePolicy) HasLaterTerm(*pb.ResponseHeader, *inflight.Conn, inflight.Refusers) bool {
	return false
}

// exchange is a request that waits for the test to answer it.
type exchange struct {
	grpc.ServerStream
	end chan error
}

func (x exchange) respond(response proto.Message) {
	_ = x.SendMsg(response)
	x.fail(nil)
}

func (x exchange) fail(err error) { x.end <- err }

// member lets a test answer the requests of the lock calls on one channel.
type member struct {
	*testing.T
	policy   fakePolicy
	channel  *grpc.ClientConn
	caller   grpc.CallOption
	requests chan exchange
	outcome  chan error
	abandon  context.CancelFunc // It ends the context of the latest call.
}

func withMember(t *testing.T, test func(*member)) {
	synctest.Test(t, func(t *testing.T) {
		m := &member{T: t, caller: send.UnknownCaller{}, requests: make(chan exchange, 10), outcome: make(chan error, 1)}
		m.channel = channelTo(t, m.serve, grpc.WithStatsHandler(&m.policy))
		stateOf(m.channel).noteNamespace(false)
		test(m)
		if time.Sleep(time.Minute); len(m.requests) > 0 {
			method, _ := grpc.MethodFromServerStream(<-m.requests)
			t.Errorf("the member got a further request of %s", method)
		}
	})
}

func (m *member) serve(stream grpc.ServerStream) error {
	x := exchange{stream, make(chan error, 1)}
	m.requests <- x
	select {
	case err := <-x.end:
		return err
	case <-stream.Context().Done():
		return nil
	}
}

// begin starts a call for a client of the gateway.
func (m *member) begin(method string, request proto.Message) {
	ctx, cancel := context.WithCancel(token.With(m.Context(), teststream.OwnToken))
	m.abandon = cancel
	outer := chain.Call{
		Method: method, Request: request, Reply: &headerResponse{}, Channel: m.channel,
		Next: lastInvoker(m.T), Options: []grpc.CallOption{m.caller},
	}
	go func() { m.outcome <- Answer(ctx, outer) }()
}

// lastInvoker returns what gRPC passes to the last interceptor of a channel.
func lastInvoker(t *testing.T) (last grpc.UnaryInvoker) {
	capture := func(_ context.Context, _ string, _, _ message, _ *grpc.ClientConn, invoke grpc.UnaryInvoker, _ ...grpc.CallOption) error {
		last = invoke
		return nil
	}
	_ = channelTo(t, nil, grpc.WithUnaryInterceptor(capture)).Invoke(t.Context(), "", nil, nil)
	return last
}

// expect returns the only request that arrives within a second.
func (m *member) expect(method string) exchange {
	m.Helper()
	if time.Sleep(time.Second); len(m.requests) != 1 {
		m.Fatalf("the member got %d requests, want one of %s", len(m.requests), method)
	}
	x := <-m.requests
	if got, _ := grpc.MethodFromServerStream(x); got != method {
		m.Fatalf("the member got %s, want %s", got, method)
	}
	return x
}

// expectDeletion returns the next request, which must delete the caller's key only if that has the given mod revision.
func (m *member) expectDeletion(modRevision int64) exchange {
	m.Helper()
	x, r := m.expect(txn), &pb.TxnRequest{}
	if _ = x.RecvMsg(r); r.Success[0].GetRequestDeleteRange() == nil || r.Compare[0].GetModRevision() != modRevision {
		m.Fatalf("got %v, want a deletion that compares the revision %d", r, modRevision)
	}
	return x
}

func (m *member) expectOutcome(want error) {
	m.Helper()
	if time.Sleep(time.Second); len(m.outcome) == 0 {
		m.Fatalf("the call still waits, want %v", want)
	}
	if got := <-m.outcome; !proto.Equal(status.Convert(got).Proto(), status.Convert(want).Proto()) {
		m.Fatalf("the call has ended with %v, want %v", got, want)
	}
}

func keyOf(name string, created, modified int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(name), CreateRevision: created, ModRevision: modified}
}

// queueOf takes the keys from the newest to the oldest.
func queueOf(keys ...*mvccpb.KeyValue) *pb.RangeResponse { return &pb.RangeResponse{Kvs: keys} }

// written returns the response to a write of the first key of the queue.
func written(queue ...*mvccpb.KeyValue) *pb.TxnResponse {
	result := &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: queueOf(queue...)}}
	return &pb.TxnResponse{Header: &pb.ResponseHeader{Revision: queue[0].ModRevision}, Succeeded: true, Responses: []*pb.ResponseOp{result}}
}

// compared returns the response to a write whose comparison has found another key than expected.
func compared(found *mvccpb.KeyValue) *pb.TxnResponse {
	r := written(found)
	r.Succeeded = false
	return r
}
