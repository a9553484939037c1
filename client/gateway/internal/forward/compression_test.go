package forward

import (
	"net"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestOnlyAClientsOwnCompressionIsPassedOn(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		if s.list(s.connect(), listBytes); s.member.compressed.Load() != 0 {
			s.Error("a plain call was compressed")
		}
		conn := s.connect(withGzip)
		s.list(conn, listBytes)
		chunks, err := pb.NewKVClient(conn).RangeStream(s.Context(), listOf(listBytes))
		if err == nil {
			_, err = chunks.Recv()
		}
		if got := s.member.compressed.Load(); err != nil || got != 2 {
			s.Errorf("%d of a list and a streamed list were compressed (%v)", got, err)
		}
	})
}

func TestWriteIsAppliedOnceAtAMemberWithoutGzip(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		s.member.lacksGzip.Store(true)
		if _, err := pb.NewKVClient(s.connect(withGzip)).Put(s.Context(), &pb.PutRequest{}); err != nil || s.member.writes.Load() != 1 {
			s.Errorf("the write was applied %d times (%v)", s.member.writes.Load(), err)
		}
	})
}

// loopbackListener gives its connections the address of a local client.
type loopbackListener struct{ *fakemember.Listener }

type loopbackConn struct{ net.Conn }

func (loopbackConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv6loopback} }

func (l loopbackListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return loopbackConn{conn}, err
}

// gRPC frees a response as soon as it has compressed it, and queues the copy.
func TestUnreadResponsesOfALocalClientThatCompressesAreCounted(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		local := fakemember.Listen()
		go s.server.Serve(countingListener{loopbackListener{local}, s.server})
		conn := s.dial(local, grpc.WithDefaultCallOptions(withGzip))
		s.fallBehind(s.Context(), conn)
		s.expectRefusedReads(conn)
	})
}
