package forward

import (
	"io"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func readToTheEnd(stream grpc.ClientStream) (chunks int, err error) {
	for ; ; chunks++ {
		if err := stream.RecvMsg(&rawResponse{}); err != nil {
			return chunks, err
		}
	}
}

func TestSmallStreamedListsNeverWait(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		conn := s.connect()
		s.askWithoutReading(s.Context(), conn, 16, pb.KV_RangeStream_FullMethodName, listOf(listBytes))
		var listing sync.WaitGroup
		began := time.Now()
		for range 200 {
			listing.Go(func() {
				if chunks, err := readToTheEnd(s.askWithoutWaiting(s.Context(), conn, pb.KV_RangeStream_FullMethodName, listOf(100))); chunks != 2 || err != io.EOF {
					s.Errorf("got %d chunks and %v", chunks, err)
				}
			})
		}
		if listing.Wait(); time.Since(began) != memberDelay {
			s.Errorf("the lists took %v, want one call", time.Since(began))
		}
	})
}

func TestStreamedListsCanBeReadOneAfterTheOther(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		streams := s.askWithoutReading(s.Context(), s.connect(), 6, pb.KV_RangeStream_FullMethodName, listOf(listBytes))
		for i := range streams {
			if chunks, err := readToTheEnd(streams[len(streams)-1-i]); chunks != 2 || err != io.EOF {
				s.Errorf("got %d chunks and %v", chunks, err)
			}
		}
	})
}

func TestTooManyLargeStreamedListsAreRefusedButNotThoseOfAnother(t *testing.T) {
	const lists, fitting = 40, testBudget / 2 * 7 / 8 / StreamWindow
	playSizes(t, func(s *sizeStory) {
		var reading sync.WaitGroup
		ends := make(chan codes.Code, lists)
		streams := s.askWithoutReading(s.Context(), s.connect(), lists, pb.KV_RangeStream_FullMethodName, listOf(listBytes))
		if _, err := readToTheEnd(s.askWithoutWaiting(s.Context(), s.connect(), pb.KV_RangeStream_FullMethodName, listOf(listBytes))); err != io.EOF {
			s.Errorf("the list of another client got %v", err)
		}
		for _, stream := range streams {
			reading.Go(func() {
				if _, err := readToTheEnd(stream); err != io.EOF {
					ends <- status.Code(err)
				}
			})
		}
		reading.Wait()
		if len(ends) != lists-fitting || <-ends != codes.ResourceExhausted {
			s.Errorf("%d of %d lists have failed, want all but %d refused", len(ends), lists, fitting)
		}
	})
}
