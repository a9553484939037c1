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

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

const (
	testMaxUnread = 8 << 20
	listBytes     = 512 << 10
	// memberDelay keeps the calls of a burst in flight together.
	memberDelay = 10 * time.Millisecond
)

// sizedMember answers a Range with as many bytes as its limit says, and each watch with one event of listBytes.
type sizedMember struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	ranges, writes, watches, compressed atomic.Int64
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
	return &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{valueOf(r.GetLimit())}}, m.begin(ctx, &m.ranges)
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

// sizeStory is a server with a low limit on unread responses in front of a sizedMember, with real gRPC on both sides.
type sizeStory struct {
	*testing.T
	server   *Server
	member   sizedMember
	listener *fakemember.Listener

	mu  sync.Mutex
	log bytes.Buffer
}

func (s *sizeStory) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

func (s *sizeStory) countLogged(text string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Count(s.log.String(), text)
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
		server.config.maxUnreadBytes = testMaxUnread
		go server.Serve(countingListener{s.listener, server})
		t.Cleanup(server.Stop)
		tell(s)
	})
}

func (s *sizeStory) dial(lis *fakemember.Listener, opts ...grpc.DialOption) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///test", append(opts,
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }),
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
	if r, err := pb.NewKVClient(conn).Range(ctx, listOf(size)); err != nil || int64(len(r.GetKvs()[0].GetValue())) != size {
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
	return stream
}

func TestEachListOfABurstIsSentOnceAndAtOnce(t *testing.T) {
	const lists = 100
	playSizes(t, func(s *sizeStory) {
		var listing sync.WaitGroup
		for range lists {
			listing.Go(func() {
				if took := s.list(s.connect(), listBytes); took != memberDelay {
					s.Errorf("a list takes %v, want one call", took)
				}
			})
		}
		listing.Wait()
		if sent := s.member.ranges.Load(); sent != lists {
			s.Errorf("the member got %d calls for %d lists", sent, lists)
		}
	})
}

func TestLogNamesTheFlagForALargeRequest(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		_, err := pb.NewKVClient(s.connect()).Put(s.Context(), &pb.PutRequest{Value: make([]byte, 2<<20)})
		if synctest.Wait(); status.Code(err) != codes.ResourceExhausted || s.countLogged("--max-request-bytes") != 1 {
			s.Errorf("got %v, want a refusal and the flag in the log", err)
		}
	})
}
