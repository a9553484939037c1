package forward

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

var (
	created   = &pb.WatchResponse{Created: true}
	compacted = &pb.WatchResponse{Canceled: true, CompactRevision: 2}
	refused   = &pb.WatchResponse{Created: true, Canceled: true}
)

// scriptedChannel gives each stream the same responses, and ends it at the client's first request or half-close.
type scriptedChannel struct {
	grpc.ClientConnInterface
	responses []*pb.WatchResponse
}

func (c scriptedChannel) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	open, end := context.WithCancel(ctx)
	return &scriptedStream{responses: c.responses, open: open, end: end}, nil
}

type scriptedStream struct {
	grpc.ClientStream
	responses []*pb.WatchResponse
	open      context.Context
	end       context.CancelFunc
}

func (s *scriptedStream) SendMsg(message) error { return s.CloseSend() }

func (s *scriptedStream) CloseSend() error {
	s.end()
	return nil
}

func (s *scriptedStream) RecvMsg(m message) error {
	if len(s.responses) == 0 {
		<-s.open.Done()
		return io.EOF
	}
	proto.Merge(m.(proto.Message), s.responses[0])
	s.responses = s.responses[1:]
	return nil
}

// watchStory is a server with one connection.
type watchStory struct {
	*testing.T
	server *Server
	client *connection
	log    strings.Builder
}

func playWatches(t *testing.T, responses []*pb.WatchResponse, tell func(*watchStory)) {
	synctest.Test(t, func(t *testing.T) {
		s := &watchStory{T: t}
		s.server = NewServer(Config{Channel: scriptedChannel{responses: responses}, Log: slog.New(slog.NewTextHandler(&s.log, nil))})
		defer s.server.Stop()
		s.reconnect()
		tell(s)
	})
}

func (s *watchStory) reconnect() {
	conn, _ := net.Pipe()
	s.client = s.server.Count(conn).LocalAddr().(*connection)
}

// open opens a watch stream, acts on it, and returns a function that returns its end, or nil while it is open.
func (s *watchStory) open(ctx context.Context, act func(grpc.ClientStream) error) (end func() error) {
	stream, err := s.server.Local().NewStream(context.WithValue(ctx, http.LocalAddrContextKey, s.client), bothWays, pb.Watch_Watch_FullMethodName)
	if err != nil || act(stream) != nil {
		s.Fatal("the stream has failed at once")
	}
	reading, fail := context.WithCancelCause(context.Background())
	go func() {
		var err error
		for err == nil {
			err = stream.RecvMsg(&pb.WatchResponse{})
		}
		fail(err)
	}()
	synctest.Wait()
	return func() error {
		synctest.Wait()
		return context.Cause(reading)
	}
}

func (s *watchStory) halfClose() (end func() error) {
	return s.open(s.Context(), grpc.ClientStream.CloseSend)
}

func TestOnlyTheOldestSpentStreamEndsBeyondTheBound(t *testing.T) {
	for want, responses := range map[error][]*pb.WatchResponse{errTooManySpent: {refused, created, compacted}, io.EOF: {refused}} {
		playWatches(t, responses, func(s *watchStory) {
			oldest, second := s.halfClose(), s.halfClose()
			ctx, cancel := context.WithCancel(s.Context())
			s.open(ctx, grpc.ClientStream.CloseSend)
			cancel() // This stream gives its place back.
			synctest.Wait()
			for range maxSpentStreams - 2 {
				s.server.config.spent.add(s.client)
			}
			if err := oldest(); err != nil {
				s.Errorf("at the bound, the oldest stream has ended with %v", err)
			}
			if s.halfClose(); oldest() != want || second() != nil {
				s.Errorf("the oldest streams have ended with %v and %v, want only the first with %v", oldest(), second(), want)
			}
		})
	}
}

func TestSpentStreamsDoNotCountAsCalls(t *testing.T) {
	playWatches(t, nil, func(s *watchStory) {
		s.client.calls.add(pb.KV_Put_FullMethodName, MaxCalls-1)
		for i := range 3 {
			if end := s.halfClose(); end() != nil {
				s.Errorf("stream %d has ended with %v", i, end())
			}
		}
	})
}

func TestEndOfAStreamThatIsNotSpentReachesTheClient(t *testing.T) {
	playWatches(t, []*pb.WatchResponse{created, created, compacted}, func(s *watchStory) {
		if end := s.halfClose(); end() != io.EOF {
			s.Errorf("with a watch left, the stream has ended with %v, want EOF", end())
		}
	})
	playWatches(t, nil, func(s *watchStory) {
		end := s.open(s.Context(), func(stream grpc.ClientStream) error { return stream.SendMsg(&pb.WatchRequest{}) })
		if end() != io.EOF {
			s.Errorf("without a half-close, the stream has ended with %v, want EOF", end())
		}
	})
}

func TestSpentStreamEndsAsSoonAsAStopBegins(t *testing.T) {
	playWatches(t, nil, func(s *watchStory) {
		end := s.halfClose()
		time.Sleep(time.Hour)
		go s.server.Work().Finish(s.Context())
		if status.Code(end()) != codes.Unavailable {
			s.Errorf("the stream has ended with %v, want Unavailable", end())
		}
	})
}

func TestStopEndsTheStreamOfARefusedWatchWithoutAnError(t *testing.T) {
	playWatches(t, []*pb.WatchResponse{refused}, func(s *watchStory) {
		end := s.halfClose()
		go s.server.Work().Finish(s.Context())
		if end() != io.EOF {
			s.Errorf("the stream has ended with %v, want EOF", end())
		}
	})
}

func TestSpentStreamsOfAllConnectionsShareABound(t *testing.T) {
	playWatches(t, nil, func(s *watchStory) {
		var clients [][]func() error
		for _, streams := range []int{200, 2500, 2500} {
			s.reconnect()
			var ends []func() error
			for range streams {
				ends = append(ends, s.halfClose())
			}
			clients = append(clients, ends)
		}
		// The first client has the oldest streams, but the fewest.
		for client, wantEnded := range []int{0, 100, 100} {
			for i, end := range clients[client] {
				if (status.Code(end()) == codes.Canceled) != (i < wantEnded) {
					s.Fatalf("stream %d of client %d has the end %v, want its oldest %d cancelled", i, client, end(), wantEnded)
				}
			}
		}
	})
}
