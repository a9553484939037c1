package twin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// watchPlan is one watch of a step.
type watchPlan struct {
	request     *pb.WatchCreateRequest
	hasStart    bool
	start       int64         // It is relative to the current revision.
	readerPause time.Duration // The client stops reading for so long once the watch is created.
}

func (w watchPlan) String() string {
	text := textOf(w.request)
	if w.hasStart {
		text += fmt.Sprintf(" from revision %+d", w.start)
	}
	if w.readerPause > 0 {
		text += fmt.Sprint(" with a pause of ", w.readerPause)
	}
	return "(" + text + ")"
}

func createRequest(r *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
}

// watch creates watches on the streams that the client's habits call for.
func (s *side) watch(plans []watchPlan) {
	if s.habits.ReceiveLimit > 0 && slices.ContainsFunc(plans, func(w watchPlan) bool { return w.start < 0 && w.hasStart }) {
		defer s.awaitQuietStreams() // The history may end the stream, which must not race with the next step.
	}
	if s.habits.Usage.Watches == wire.SharedStream {
		s.withLogin(func() string { return s.createWatches(plans) })
		return
	}
	for i := range plans {
		s.withLogin(func() string { return s.createWatches(plans[i : i+1]) })
	}
}

// createWatches sends the requests together, and records their replies. It returns why a watch was refused.
func (s *side) createWatches(plans []watchPlan) (failure string) {
	var requests []proto.Message
	for _, w := range plans {
		r := proto.CloneOf(w.request)
		if w.hasStart {
			r.StartRevision = max(1, s.revision()+w.start)
		}
		if s.nextWatchID++; s.habits.Usage.OwnWatchIDs {
			r.WatchId = s.nextWatchID
		}
		requests = append(requests, createRequest(r))
	}
	s.endIfAtReceiveLimit(s.shared)
	f, began := s.shared, time.Now()
	if f != nil && !f.hasEnded() {
		s.awaitReader(f)
		began = time.Now()
		f.send(requests...)
	} else {
		f = s.follow(pb.Watch_Watch_FullMethodName, requests, plans[0].readerPause)
	}
	if s.habits.Usage.Watches == wire.SharedStream {
		s.shared = f
	}
	for i, w := range plans {
		created, err := f.awaitCreation()
		o := observeCall(watchCreation, created, err, began)
		o.hasStartRevision, o.isSecondOfMany = w.hasStart, i == 1 && len(plans) > 2
		if s.record(o); err != nil || created.GetCanceled() {
			failure = o.text
		} else {
			f.watches = append(f.watches, created.GetWatchId())
			if w.request.GetProgressNotify() && s.progressInterval == shortProgressInterval {
				f.expectsProgress = append(f.expectsProgress, created.GetWatchId())
			}
			f.replays, f.hasFutureWatch = f.replays || w.hasStart, f.hasFutureWatch || w.hasStart && w.start > 0
		}
		began = time.Now()
	}
	if isAboutToken(failure) {
		s.shared = nil // A stream keeps the token that it was opened with.
	}
	return failure
}

// withWatches returns one of the open streams that have a watch, or nil.
func (s *side) withWatches(which int) *followedStream {
	open := slices.DeleteFunc(slices.Clone(s.streams), func(f *followedStream) bool { return len(f.watches) == 0 })
	if len(open) == 0 {
		return nil
	}
	return open[which%len(open)]
}

func (s *side) endWatch(which int) {
	f := s.withWatches(which)
	if f == nil {
		return
	}
	s.awaitQuietStreams()
	usage, i := s.habits.Usage, which%len(f.watches)
	if usage.Cancel == wire.CloseStream || usage.Watches == wire.StreamPerResponse {
		s.endStream(f)
		return
	}
	f.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: f.watches[i]}}})
	if f.watches = slices.Delete(f.watches, i, i+1); len(f.watches) == 0 && usage.Cancel == wire.CancelAndHalfClose {
		_ = f.stream.CloseSend()
		s.awaitQuietStreams()
		s.endStream(f)
	}
	s.awaitQuietStreams()
}

func (s *side) requestProgress(which int) {
	if f := s.withWatches(which); f != nil && s.habits.IsDuplex() && s.habits.Usage.Watches != wire.StreamPerResponse {
		s.awaitQuietStreams()
		f.progressRequests++
		f.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
		s.awaitQuietStreams()
	}
}

// observe ends an earlier observer if there are passwords. At the same member, the new one would watch with its token.
func (s *side) observe(election string) {
	if i := slices.IndexFunc(s.streams, (*followedStream).isObserver); i >= 0 && s.tokens != noPasswords {
		s.endStream(s.streams[i])
		time.Sleep(quietTime)
	}
	s.follow(v3electionpb.Election_Observe_FullMethodName, []proto.Message{&v3electionpb.LeaderRequest{Name: []byte(election)}}, 0).replays = true
	s.awaitObservers()
}

// awaitObservers keeps an observer from skipping a value, which etcd does if the next one follows too soon.
func (s *side) awaitObservers() {
	if slices.ContainsFunc(s.streams, (*followedStream).isObserver) {
		time.Sleep(quietTime)
	}
}

// quietTime is how long a stream has to be silent to count as complete. etcd serves a watch that is behind every 100 ms.
const quietTime = 400 * time.Millisecond

func (s *side) awaitReader(f *followedStream) { time.Sleep(time.Until(f.pausedUntil())) }

// awaitQuietStreams returns when the client has read all that has been written.
func (s *side) awaitQuietStreams() {
	for isBusy := len(s.streams) > 0; isBusy; {
		since := time.Now()
		time.Sleep(quietTime)
		isBusy = slices.ContainsFunc(s.streams, func(f *followedStream) bool { return f.wasActiveSince(since) })
	}
}

// endIfAtReceiveLimit records the end of a stream that has had too large a message. The gateway's smaller messages can spare
// a stream that end, so it has to be compared before anything that follows from it. The stream may be nil.
func (s *side) endIfAtReceiveLimit(f *followedStream) {
	if f != nil && f.hasEnded() && errors.Is(f.err, wire.ErrReceiveLimit) {
		s.endStream(f)
	}
}

func (s *side) endStreams() {
	s.awaitQuietStreams()
	for len(s.streams) > 0 {
		s.endStream(s.streams[0])
	}
}

// endStream closes a stream, and records what it has delivered. How etcd batches events is a matter of timing, and so is
// the order between two watches, so the events are recorded one by one, for each watch in turn.
func (s *side) endStream(f *followedStream) {
	if s.streams = slices.DeleteFunc(s.streams, func(other *followedStream) bool { return other == f }); s.shared == f {
		s.shared = nil
	}
	deliveries, end := f.close()
	if errors.Is(f.err, wire.ErrReceiveLimit) {
		deliveries = nil // Which watch has come how far by then is a matter of timing too.
	}
	slices.SortStableFunc(deliveries, func(a, b delivery) int { return cmp.Compare(a.watchID(), b.watchID()) })
	deliveries = mergeRepeatedReplies(deliveries)
	size, complete := 0, map[int64]int64{} // The latest revision that each watch has had whole.
	for _, d := range deliveries {
		size += proto.Size(d.message)
	}
	for _, d := range deliveries {
		r, _ := d.message.(*pb.WatchResponse)
		if id := r.GetWatchId(); d.isPeriodic() && slices.Contains(f.expectsProgress, id) {
			// Only [side.awaitProgress] can compare these. But none may come before an event of its revision.
			complete[id] = max(complete[id], r.GetHeader().GetRevision())
			continue
		}
		if len(r.GetEvents()) == 0 {
			o := observation{subject: notification, text: textOf(d.message)}
			if d.isTwice {
				o.text += twice
			}
			if d.isProgressReply() {
				o.mayBeLateReply = (f.hasFutureWatch || slices.ContainsFunc(deliveries, delivery.isCompaction)) && f.progressRequests > 0
				f.progressRequests--
			}
			s.record(o)
		}
		for _, e := range r.GetEvents() {
			o := observation{subject: liveEvent, text: fmt.Sprintf("watch %d: %s", r.GetWatchId(), textOf(e)), size: size, took: s.delayOf(f, d, e.Kv.ModRevision)}
			if f.replays {
				o.subject = replayedEvent
			}
			if e.Kv.ModRevision <= complete[r.GetWatchId()] {
				o.text += ", after a response that seemed to complete its revision"
			}
			s.record(o)
		}
		if n := len(r.GetEvents()); n > 0 && !r.GetFragment() {
			complete[r.GetWatchId()] = r.Events[n-1].Kv.ModRevision
		}
	}
	s.record(end)
}

// delayOf returns how long after its write, or after the client was ready for it, an event has arrived.
func (s *side) delayOf(f *followedStream, d delivery, revision int64) time.Duration {
	due := f.createdAt[d.watchID()]
	if written, ok := s.written.Load(revision); ok && written.(time.Time).After(due) {
		due = written.(time.Time)
	}
	if resumed := f.pausedUntil(); resumed.After(due) {
		due = resumed
	}
	return d.at.Sub(due)
}

// follow opens a stream, and reads it in the background until [side.endStream].
func (s *side) follow(method string, requests []proto.Message, readerPause time.Duration) *followedStream {
	f := &followedStream{
		conn: s.conn, method: method, readerPause: readerPause, headOf: s.headOf, createdAt: map[int64]time.Time{},
		creations: make(chan *pb.WatchResponse, maxWatchesPerStep), ended: make(chan struct{}),
	}
	f.reopens = !f.isObserver() && s.habits.Usage.Watches == wire.StreamPerResponse
	f.halfCloses = s.habits.Usage.HalfClosesEnded && s.habits.Usage.Watches == wire.StreamPerWatch
	f.replays = f.reopens || readerPause > 0
	f.ctx, f.cancel = context.WithCancel(s.withToken(s.token))
	s.must(f.open(requests))
	go f.read(requests[0])
	s.streams = append(s.streams, f)
	return f
}
