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
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// ownWatchID is the ID that a client chooses for a watch. Otherwise etcd gives the first watch of a stream the ID 0.
const ownWatchID = 7

func (s *stub) watchID() int64 {
	if s.usage.OwnWatchIDs {
		return ownWatchID
	}
	return 0
}

func (s *stub) cancelRequest() *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: s.watchID()}}}
}

var progressRequest = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}

// watchRequests are what a client sends on a new stream without waiting for a reply.
type watchRequests struct {
	create    *pb.WatchCreateRequest
	then      []*pb.WatchRequest
	halfClose bool
}

// openWatch opens a stream for one watch, and waits until that has been created.
func (s *stub) openWatch(ctx context.Context, requests watchRequests) (stream pb.Watch_WatchClient, created *pb.WatchResponse, err error) {
	requests.create.WatchId = s.watchID()
	closeRefused := func() {}
	err = s.conn.withLogin(ctx, func() (err error) {
		closeRefused()
		ctx, cancel := context.WithCancel(ctx)
		closeRefused = cancel
		if stream, err = s.sendOnNewStream(ctx, requests); err == nil {
			created, err = awaitResponse(stream, (*pb.WatchResponse).GetCreated)
		}
		return err
	})
	return stream, created, err
}

func (s *stub) sendOnNewStream(ctx context.Context, requests watchRequests) (pb.Watch_WatchClient, error) {
	stream, err := pb.NewWatchClient(s.conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	first := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: requests.create}}
	for _, request := range append([]*pb.WatchRequest{first}, requests.then...) {
		if err := stream.Send(request); err != nil && err != io.EOF { // After io.EOF, Recv has the reason.
			return nil, err
		}
	}
	if requests.halfClose {
		return stream, stream.CloseSend()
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

// watch follows the beats. Where its stream ends during the workload, it opens another one after the last event.
func (s *stub) watch(answered func()) {
	defer answered()
	a, next := s.app, int64(0)
	tracked := a.watches.track(habit.StubWatch.Worker(s.number))
	defer tracked.pass()
	for {
		var err error
		if next, err = s.follow(tracked, next, answered); err == nil {
			continue
		}
		if a.stop.Err() != nil {
			return
		}
		a.out.add(Record{Worker: tracked.worker, What: Event, Key: BeatPrefix, Err: err.Error()})
		answered()
		clock.Sleep(a.stop, habitPace)
	}
}

// follow records the events of one stream from a revision on. It returns where to resume, and why the stream ended.
// There is no error if the client has closed it, because it takes one response from each.
func (s *stub) follow(tracked trackedWatch, next int64, answered func()) (int64, error) {
	ctx, cancel := context.WithCancel(s.app.phases.open)
	defer cancel()
	beats := &pb.WatchCreateRequest{Key: []byte(BeatPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(BeatPrefix)), StartRevision: next}
	stream, resp, err := s.openWatch(ctx, watchRequests{create: beats, halfClose: s.app.Habits.Stubs.HalfClose})
	for err == nil {
		answered()
		for _, ev := range resp.Events {
			next = ev.Kv.ModRevision + 1
			tracked.observe(ev)
			if s.app.stop.Err() == nil {
				s.app.out.add(eventRecord(tracked.worker, ev))
			}
		}
		if hasEvents(resp) && s.usage.Watches == wire.StreamPerResponse {
			return next, nil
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
		{"early cancel", s.cancelRequest(), (*pb.WatchResponse).GetCanceled},
		{"early progress request", progressRequest, isProgress},
	}
	a, key := s.app, s.key("unwritten")
	for n := 0; a.pause(a.stop, habitPace); n++ {
		exchange := exchanges[n%len(exchanges)]
		a.call(Record{Worker: habit.StubHasty.Worker(s.number), What: habit.Exchanged, Key: key, Value: exchange.name}, func(ctx context.Context, _ *Record) error {
			stream, _, err := s.openWatch(ctx, watchRequests{create: &pb.WatchCreateRequest{Key: []byte(key)}, then: []*pb.WatchRequest{exchange.request}})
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
	stream, _, err := s.openWatch(s.app.stop, watchRequests{create: &pb.WatchCreateRequest{Key: []byte(key)}})
	if err != nil {
		return err
	}
	if err := stream.Send(s.cancelRequest()); err != nil {
		return err
	}
	return stream.CloseSend()
}
