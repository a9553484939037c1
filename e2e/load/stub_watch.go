package load

import (
	"context"
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// firstWatch is the ID that etcd gives to the first watch of a stream.
const firstWatch = 0

var (
	cancelRequest   = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: firstWatch}}}
	progressRequest = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
)

// openWatch opens a stream for one watch, and sends the requests without waiting for a reply.
func (s *stub) openWatch(ctx context.Context, create *pb.WatchCreateRequest, then ...*pb.WatchRequest) (pb.Watch_WatchClient, error) {
	stream, err := pb.NewWatchClient(s.conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	first := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	for _, request := range append([]*pb.WatchRequest{first}, then...) {
		if err := stream.Send(request); err != nil && err != io.EOF { // After io.EOF, Recv has the reason.
			return nil, err
		}
	}
	return stream, nil
}

// awaitResponse skips to the wanted response. It is an error if etcd refuses or ends the watch.
func awaitResponse(stream pb.Watch_WatchClient, wanted func(*pb.WatchResponse) bool) (*pb.WatchResponse, error) {
	for {
		resp, err := stream.Recv()
		switch {
		case err != nil:
			return nil, err
		case resp.CompactRevision != 0:
			return resp, fmt.Errorf("the watch was cancelled: revision %d is compacted", resp.CompactRevision-1)
		case resp.CancelReason != "":
			return resp, fmt.Errorf("the watch was cancelled: %s", resp.CancelReason)
		case wanted(resp):
			return resp, nil
		case resp.Canceled:
			return resp, fmt.Errorf("watch %d was cancelled without a reason", resp.WatchId)
		}
	}
}

func hasEvents(resp *pb.WatchResponse) bool { return len(resp.Events) > 0 }

func isProgress(resp *pb.WatchResponse) bool {
	return !resp.Created && !resp.Canceled && !hasEvents(resp)
}

// watch follows the beats. Where its stream ends, it opens another one after the last event.
func (s *stub) watch(answered func()) {
	a, next := s.app, int64(0)
	for first := true; first || clock.Sleep(a.stop, habitPace); first = false {
		var err error
		if next, err = s.follow(next, answered); a.stop.Err() == nil {
			a.out.add(Record{Worker: habit.StubWatch.Worker(s.number), What: Event, Key: BeatPrefix, Err: err.Error()})
		}
		answered()
	}
}

// follow records the events of one stream from a revision on. It returns where to resume, and why the stream ended.
func (s *stub) follow(next int64, answered func()) (int64, error) {
	ctx, cancel := context.WithCancel(s.app.stop)
	defer cancel()
	beats := &pb.WatchCreateRequest{Key: []byte(BeatPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(BeatPrefix)), StartRevision: next}
	stream, err := s.openWatch(ctx, beats)
	if err != nil {
		return next, err
	}
	if s.app.Habits.Stubs.HalfClose {
		if err := stream.CloseSend(); err != nil {
			return next, err
		}
	}
	resp, err := awaitResponse(stream, (*pb.WatchResponse).GetCreated)
	for err == nil {
		answered()
		for _, ev := range resp.Events {
			next = ev.Kv.ModRevision + 1
			s.app.out.add(eventRecord(habit.StubWatch.Worker(s.number), ev))
		}
		resp, err = awaitResponse(stream, hasEvents)
	}
	return max(next, resp.GetCompactRevision()), err
}

// hurry sends a cancel or a progress request right after the creation request, and waits for its reply.
func (s *stub) hurry() {
	exchanges := []struct {
		name    string
		request *pb.WatchRequest
		isReply func(*pb.WatchResponse) bool
	}{
		{"early cancel", cancelRequest, (*pb.WatchResponse).GetCanceled},
		{"early progress request", progressRequest, isProgress},
	}
	a, key := s.app, s.key("unwritten")
	for n := 0; a.pause(a.stop, habitPace); n++ {
		exchange := exchanges[n%len(exchanges)]
		a.call(Record{Worker: habit.StubHasty.Worker(s.number), What: habit.Exchanged, Key: key, Value: exchange.name}, func(ctx context.Context, _ *Record) error {
			stream, err := s.openWatch(ctx, &pb.WatchCreateRequest{Key: []byte(key)}, exchange.request)
			if err == nil {
				_, err = awaitResponse(stream, exchange.isReply)
			}
			return err
		})
	}
}

// abandonWatches closes watches as jetcd has done: it cancels each, and leaves its stream half-closed for ever.
func (s *stub) abandonWatches() {
	const atOnce = 200
	r := Record{Worker: habit.StubAbandon.Worker(s.number), What: habit.Exchanged, Key: s.key("unwritten"), Value: "cancel and half-close"}
	var watches errgroup.Group
	watches.SetLimit(atOnce)
	for range s.app.Habits.Stubs.Abandoned {
		watches.Go(func() error { return s.abandonWatch(r.Key) })
	}
	if err := watches.Wait(); err != nil {
		r.Err = err.Error()
	}
	s.app.out.add(r)
}

func (s *stub) abandonWatch(key string) error {
	stream, err := s.openWatch(s.app.stop, &pb.WatchCreateRequest{Key: []byte(key)})
	if err != nil {
		return err
	}
	if _, err := awaitResponse(stream, (*pb.WatchResponse).GetCreated); err != nil {
		return err
	}
	if err := stream.Send(cancelRequest); err != nil {
		return err
	}
	return stream.CloseSend()
}
