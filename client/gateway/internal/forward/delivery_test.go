package forward

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

const (
	testBudget = 8 << 20
	listBytes  = 512 << 10
	// memberDelay keeps the calls of a burst in flight together.
	memberDelay = 10 * time.Millisecond
)

// sizedMember answers a Range with as many bytes as its limit says, and each watch with one event of listBytes.
type sizedMember struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	ranges, writes, watches, compressed atomic.Int64
	growth                              atomic.Int64 // It is added to the size of each list.
	lacksGzip                           atomic.Bool
}

func valueOf(size int64) *mvccpb.KeyValue { return &mvccpb.KeyValue{Value: make([]byte, size)} }

func (m *sizedMember) begin(ctx context.Context, count *atomic.Int64) error {
	if isCompressed(ctx) {
		m.compressed.Add(1)
		if m.lacksGzip.Load() {
			return status.Error(codes.Unimplemented, `grpc: Decompressor is not installed for grpc-encoding "gzip"`)
		}
	}
	count.Add(1)
	time.Sleep(memberDelay)
	return nil
}

func (m *sizedMember) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{valueOf(r.GetLimit() + m.growth.Load())}}, m.begin(ctx, &m.ranges)
}

// RangeStream sends two chunks. As with etcd, only the last has a header.
func (m *sizedMember) RangeStream(r *pb.RangeRequest, s pb.KV_RangeStreamServer) error {
	list, _ := m.Range(s.Context(), r)
	s.Send(&pb.RangeStreamResponse{RangeResponse: list})
	return s.Send(&pb.RangeStreamResponse{RangeResponse: &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: 1}, Kvs: list.Kvs}})
}

func (m *sizedMember) Put(ctx context.Context, _ *pb.PutRequest) (*pb.PutResponse, error) {
	return &pb.PutResponse{PrevKv: valueOf(listBytes)}, m.begin(ctx, &m.writes)
}

func (m *sizedMember) Watch(s pb.Watch_WatchServer) error {
	if _, err := s.Recv(); err != nil {
		return err
	}
	m.begin(s.Context(), &m.watches)
	s.Send(&pb.WatchResponse{Events: []*mvccpb.Event{{Kv: valueOf(listBytes)}}})
	<-s.Context().Done()
	return nil
}

// sizeStory is a server with a small budget in front of a sizedMember, with real gRPC on both sides.
type sizeStory struct {
	*testing.T
	server    *Server
	member    sizedMember
	listener  *fakemember.Listener
	delivered atomic.Int64 // The unread calls whose response has begun.
	sent      atomic.Int64 // The bytes on all connections from a client, and from the server to the member.

	mu  sync.Mutex
	log bytes.Buffer
}

func (s *sizeStory) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

func (s *sizeStory) hasLogged(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.log.String(), text)
}

func playSizes(t *testing.T, tell func(*sizeStory)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // The handlers and timers end.
		s := &sizeStory{T: t, listener: fakemember.Listen()}
		member, toMember := grpc.NewServer(), fakemember.Listen()
		pb.RegisterKVServer(member, &s.member)
		pb.RegisterWatchServer(member, &s.member)
		go member.Serve(toMember)
		t.Cleanup(member.Stop)
		channel := s.dial(toMember, grpc.WithDefaultCallOptions(CallOptions()...))
		server := NewServer(Config{Channel: channel, MaxRequestBytes: 1 << 20, Log: slog.New(slog.NewTextHandler(s, nil))})
		s.server = server
		server.config.memory = memory.NewPools(memory.Limits{Wait: testBudget, Refuse: testBudget})
		go server.Serve(countingListener{s.listener, server})
		t.Cleanup(server.Stop)
		tell(s)
	})
}

type meteredConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c meteredConn) Write(p []byte) (int, error) {
	c.sent.Add(int64(len(p)))
	return c.Conn.Write(p)
}

func (s *sizeStory) dial(lis *fakemember.Listener, opts ...grpc.DialOption) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///test", append(opts,
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := lis.DialContext(ctx)
			return meteredConn{conn, &s.sent}, err
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))...)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { conn.Close() })
	return conn
}

func (s *sizeStory) connect(opts ...grpc.CallOption) *grpc.ClientConn {
	return s.dial(s.listener, grpc.WithDefaultCallOptions(opts...))
}

func listOf(size int64) *pb.RangeRequest { return &pb.RangeRequest{RangeEnd: []byte{0}, Limit: size} }

// list returns how long a list has taken.
func (s *sizeStory) list(conn *grpc.ClientConn, size int64) time.Duration {
	began := time.Now()
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	if r, err := pb.NewKVClient(conn).Range(ctx, listOf(size)); err != nil || int64(len(r.GetKvs()[0].GetValue())) != size+s.member.growth.Load() {
		s.Errorf("a list of %d bytes has failed or is incomplete: %v", size, err)
	}
	return time.Since(began)
}

// askWithoutReading makes calls whose responses wait for the client's flow control.
func (s *sizeStory) askWithoutReading(ctx context.Context, conn *grpc.ClientConn, calls int, method string, request message) (streams []grpc.ClientStream) {
	for range calls {
		streams = append(streams, s.askWithoutWaiting(ctx, conn, method, request))
	}
	time.Sleep(100 * time.Millisecond)
	return streams
}

func (s *sizeStory) askWithoutWaiting(ctx context.Context, conn *grpc.ClientConn, method string, request message) grpc.ClientStream {
	stream, err := conn.NewStream(ctx, bothWays, method, CallOptions()...)
	if err != nil || stream.SendMsg(request) != nil || stream.CloseSend() != nil {
		s.Fatalf("the call has failed at once: %v", err)
	}
	go func() {
		if header, _ := stream.Header(); header != nil {
			s.delivered.Add(1)
		}
	}()
	return stream
}

func TestBurstOfListsSucceedsAndRepeatsEachAtMostOnce(t *testing.T) {
	const lists = 100
	playSizes(t, func(s *sizeStory) {
		var listing sync.WaitGroup
		conn := s.connect()
		for i := range int64(lists) {
			listing.Go(func() { s.list(conn, listBytes+i) })
		}
		listing.Wait()
		if sent := s.member.ranges.Load(); sent <= lists || sent >= 2*lists {
			s.Errorf("the member got %d calls for %d lists, want those repeated that did not fit", sent, lists)
		}
		if took := s.list(conn, 3<<20); took != memberDelay {
			s.Errorf("afterwards, a list that is alone takes %v, want one call", took)
		}
	})
}

func TestBurstOfEqualListsIsNotRepeated(t *testing.T) {
	const lists = 100
	for _, size := range []int64{100, listBytes} {
		playSizes(t, func(s *sizeStory) {
			conn := s.connect()
			burst := func() time.Duration {
				var listing sync.WaitGroup
				began := time.Now()
				for range lists {
					listing.Go(func() { s.list(conn, size) })
				}
				listing.Wait()
				return time.Since(began)
			}
			first, second := burst(), burst()
			if sent := s.member.ranges.Load(); sent > 2*lists+8 {
				s.Errorf("the member got %d calls for %d lists of %d bytes", sent, 2*lists, size)
			}
			if size < memory.SmallResponse && (first > 2*memberDelay || second > memberDelay) {
				s.Errorf("bursts of small lists take %v and then %v, want one further round trip in the first", first, second)
			}
		})
	}
}

func TestClientThatStopsReadingHoldsLittleAndLosesNothing(t *testing.T) {
	const calls = 100
	history := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{StartRevision: 1}}}
	for method, request := range map[string]message{pb.KV_Range_FullMethodName: listOf(listBytes), pb.Watch_Watch_FullMethodName: history} {
		playSizes(t, func(s *sizeStory) {
			stalled := s.connect()
			streams := s.askWithoutReading(s.Context(), stalled, calls, method, request)
			time.Sleep(10 * time.Second)
			if fetched := s.member.ranges.Load() + s.member.watches.Load(); fetched > testBudget/listBytes+1 { // The last reservation may exceed the budget.
				s.Errorf("%s: %d responses were fetched for a client that reads none", method, fetched)
			}
			if own, other := s.list(stalled, memory.SmallResponse/2), s.list(s.connect(), listBytes); own != memberDelay || other != memberDelay {
				s.Errorf("%s: its own small list takes %v and another client's large one %v, want no wait", method, own, other)
			}
			var reading sync.WaitGroup
			for _, stream := range streams {
				reading.Go(func() {
					var response rawResponse
					if err := stream.RecvMsg(&response); err != nil || response.data.Len() < listBytes {
						s.Errorf("%s: got %d bytes (%v)", method, response.data.Len(), err)
					}
				})
			}
			reading.Wait()
		})
	}
}

func TestListThatHasGrownDoesNotOverrunItsReservation(t *testing.T) {
	const calls, before = 100, 2 * memory.SmallResponse
	playSizes(t, func(s *sizeStory) {
		s.list(s.connect(), before)
		s.member.growth.Store(listBytes)
		for range calls {
			s.askWithoutWaiting(s.Context(), s.connect(), pb.KV_Range_FullMethodName, listOf(before))
		}
		time.Sleep(300 * time.Millisecond) // Nobody has been evicted yet.
		if held := s.delivered.Load(); held > 2*testBudget/listBytes {
			s.Errorf("%d responses are held for clients that read none", held)
		}
	})
}

func TestManyClientsThatStopReadingHoldUpAnotherForLessThanASecond(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		for range 40 {
			s.askWithoutReading(s.Context(), s.connect(), 10, pb.KV_Range_FullMethodName, listOf(listBytes))
		}
		other := s.connect()
		for range 20 {
			if large, small := s.list(other, listBytes), s.list(other, 1000); large >= time.Second || small != memberDelay {
				s.Fatalf("a large list takes %v, and a small one %v", large, small)
			}
		}
		if !s.hasLogged("closing a connection that does not read") {
			s.Error("no eviction is logged")
		}
	})
}

func TestCancelledCallsAndClosedConnectionsFreeTheirMemory(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		kept := s.connect()
		for range 20 {
			ctx, cancel := context.WithCancel(s.Context())
			s.askWithoutReading(ctx, kept, 10, pb.KV_Range_FullMethodName, listOf(listBytes))
			cancel()
			closed := s.connect()
			s.askWithoutReading(s.Context(), closed, 10, pb.KV_Range_FullMethodName, listOf(listBytes))
			closed.Close()
		}
		time.Sleep(time.Second)
		if took := s.list(kept, 3<<20); took != memberDelay || s.hasLogged("closing") {
			s.Errorf("a list takes %v, want one call and no eviction", took)
		}
	})
}

func TestAbandonedJSONStreamsFreeTheirMemory(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		for range 20 {
			ctx, leave := context.WithCancel(newHTTPConnection(s.T, s.server))
			stream, err := pb.NewWatchClient(s.server.Local()).Watch(ctx)
			if err != nil || stream.Send(&pb.WatchRequest{}) != nil {
				s.Fatalf("the stream has failed at once: %v", err)
			}
			time.Sleep(time.Second)
			leave()
		}
		if took := s.list(s.connect(), 3<<20); took != memberDelay {
			s.Errorf("a list takes %v, want one call", took)
		}
	})
}

func TestWriteWithALargeResponseIsSentOnce(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		s.askWithoutReading(s.Context(), s.connect(), 50, pb.KV_Put_FullMethodName, &pb.PutRequest{})
		if time.Sleep(time.Second); s.member.writes.Load() != 50 {
			s.Errorf("the member got %d of 50 writes", s.member.writes.Load())
		}
	})
}

func TestRefusedWritesAreNotSentAndSmallOnesPass(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		var writing sync.WaitGroup
		var refused atomic.Int64
		kv := pb.NewKVClient(s.connect())
		for range 20 {
			writing.Go(func() {
				if _, err := kv.Put(s.Context(), &pb.PutRequest{Value: make([]byte, listBytes)}); status.Code(err) == codes.ResourceExhausted {
					refused.Add(1)
				}
			})
		}
		synctest.Wait()
		if _, err := kv.Put(s.Context(), &pb.PutRequest{}); err != nil {
			s.Errorf("a small write got %v", err)
		}
		writing.Wait()
		if sent := s.member.writes.Load() - 1; sent != testBudget/listBytes/requestCopies || sent+refused.Load() != 20 || !s.hasLogged("GOMEMLIMIT") {
			s.Errorf("%d of 20 large writes were sent and %d refused, want those beyond the budget refused and logged", sent, refused.Load())
		}
	})
}

func TestOverloadOfWritesIsRefusedBeforeItHasArrived(t *testing.T) {
	const writes, size = 400, 1000 << 10
	playSizes(t, func(s *sizeStory) {
		var writing sync.WaitGroup
		conn, request := s.connect(), &pb.PutRequest{Value: make([]byte, size)}
		encoded, _ := proto.Marshal(request)
		for range writes {
			writing.Go(func() {
				err := conn.Invoke(s.Context(), pb.KV_Put_FullMethodName, &rawRequest{encoded}, &rawResponse{}, CallOptions()...)
				if err != nil && status.Code(err) != codes.ResourceExhausted {
					s.Error(err)
				}
			})
		}
		writing.Wait()
		if sent := s.sent.Load(); sent > writes*size/2 {
			s.Errorf("the client has sent %d MiB of %d", sent>>20, writes*size>>20)
		}
	})
}

func TestLogNamesTheFlagForALargeRequest(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		_, err := pb.NewKVClient(s.connect()).Put(s.Context(), &pb.PutRequest{Value: make([]byte, 2<<20)})
		if synctest.Wait(); status.Code(err) != codes.ResourceExhausted || !s.hasLogged("--max-request-bytes") {
			s.Errorf("got %v, want a refusal and the flag in the log", err)
		}
	})
}
