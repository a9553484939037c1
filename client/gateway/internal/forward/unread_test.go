package forward

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// listsToTheLimit is how many unread lists just exceed the limit.
const listsToTheLimit = testMaxUnread / listBytes

func (s *sizeStory) fallBehind(ctx context.Context, conn *grpc.ClientConn) (unread []grpc.ClientStream) {
	for range listsToTheLimit {
		unread = append(unread, s.askWithoutReading(ctx, conn, 1, pb.KV_Range_FullMethodName, listOf(listBytes))...)
	}
	return unread
}

// readToTheEnd returns nil if the call has succeeded.
func readToTheEnd(stream grpc.ClientStream) error {
	for {
		err := stream.RecvMsg(&rawResponse{})
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (s *sizeStory) expectRefusedReads(conn *grpc.ClientConn) {
	s.Helper()
	readOnly := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: listOf(1)}}}}
	reads := map[string]message{pb.KV_Range_FullMethodName: listOf(1), pb.KV_RangeStream_FullMethodName: listOf(1), pb.KV_Txn_FullMethodName: readOnly}
	before := s.member.ranges.Load()
	for method, request := range reads {
		stream, _ := conn.NewStream(s.Context(), bothWays, method, CallOptions()...)
		stream.SendMsg(request) // The refusal can come first.
		stream.CloseSend()
		if err := readToTheEnd(stream); status.Code(err) != codes.ResourceExhausted {
			s.Errorf("%s got %v, want a refusal", method, err)
		}
	}
	if s.member.ranges.Load() != before {
		s.Error("a refused read has reached the member")
	}
}

func TestOnlyTheReadsOfAConnectionThatIsFarBehindAreRefusedUntilItCatchesUp(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		offender := s.connect()
		unread := s.fallBehind(s.Context(), offender)
		s.expectRefusedReads(offender)
		if _, err := pb.NewKVClient(offender).Put(s.Context(), &pb.PutRequest{}); err != nil {
			s.Errorf("its write got %v", err)
		}
		if err := s.askWithoutWaiting(s.Context(), offender, pb.Watch_Watch_FullMethodName, &pb.WatchRequest{}).RecvMsg(&rawResponse{}); err != nil {
			s.Errorf("its watch got %v", err)
		}
		if took := s.list(s.connect(), listBytes); took != memberDelay {
			s.Errorf("the list of another client takes %v, want one call", took)
		}
		time.Sleep(time.Hour)
		for _, stream := range unread {
			if err := readToTheEnd(stream); err != nil {
				s.Errorf("a list that was left unread got %v", err)
			}
		}
		s.list(offender, listBytes)
		if lines := s.countLogged("event=unread_responses"); lines != 1 {
			s.Errorf("the log names the client %d times, want once", lines)
		}
	})
}

func TestBurstOfUnreadListsStopsAtTheLimit(t *testing.T) {
	for _, method := range []string{pb.KV_Range_FullMethodName, pb.KV_RangeStream_FullMethodName} {
		playSizes(t, func(s *sizeStory) {
			complete := 0
			for _, stream := range s.askWithoutReading(s.Context(), s.connect(), 8*listsToTheLimit, method, listOf(listBytes)) {
				if readToTheEnd(stream) == nil {
					complete++
				}
			}
			if complete > 4*listsToTheLimit { // Responses that arrive in parallel can pass the check together.
				s.Errorf("%s: %d lists were kept, want about %d", method, complete, listsToTheLimit)
			}
		})
	}
}

func TestResponsesOfCancelledCallsDoNotCountAsUnread(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		conn := s.connect()
		for range 3 {
			ctx, cancel := context.WithCancel(s.Context())
			s.fallBehind(ctx, conn)
			cancel()
			synctest.Wait()
			s.list(conn, listBytes)
		}
	})
}

// stalledWriter is the connection of an HTTP client that reads when the channel is closed.
type stalledWriter struct {
	http.ResponseWriter
	reads chan struct{}
}

func (w stalledWriter) Write(text []byte) (int, error) {
	<-w.reads
	return len(text), nil
}

func TestTextOfJSONCountsAsUnread(t *testing.T) {
	playSizes(t, func(s *sizeStory) {
		ctx := newHTTPConnection(s.T, s.server)
		client := stalledWriter{reads: make(chan struct{})}
		go CountUnread(client, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)).Write(make([]byte, testMaxUnread+1))
		synctest.Wait()
		kv := pb.NewKVClient(s.server.Local())
		if _, err := kv.Range(ctx, listOf(1)); status.Code(err) != codes.ResourceExhausted {
			s.Errorf("got %v, want a refusal", err)
		}
		close(client.reads)
		synctest.Wait()
		if _, err := kv.Range(ctx, listOf(1)); err != nil {
			s.Errorf("after it has caught up, the client got %v", err)
		}
	})
}
