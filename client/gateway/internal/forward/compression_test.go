package forward

import (
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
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

func TestBurstOfCompressedListsSucceeds(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		var listing sync.WaitGroup
		conn := s.connect(withGzip)
		for range 20 {
			listing.Go(func() { s.list(conn, listBytes) })
		}
		listing.Wait()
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
