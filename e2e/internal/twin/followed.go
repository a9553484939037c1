package twin

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// maxWatchesPerStep is how many replies to creation requests can wait for the program.
const maxWatchesPerStep = 6

// followedStream is a stream of watches or of an observer, which a goroutine reads while the program goes on.
type followedStream struct {
	conn        connection
	method      string
	readerPause time.Duration
	reopens     bool // The client has the habit [wire.StreamPerResponse].
	halfCloses  bool // It has the habit [wire.Usage.HalfClosesEnded].
	headOf      func(header, trailer metadata.MD) string
	ctx         context.Context
	cancel      context.CancelFunc

	// The program's goroutine owns these.
	watches          []int64 // The IDs of those that have been created and not cancelled.
	hasFutureWatch   bool    // Some watch has begun at a revision that did not exist yet.
	progressRequests int     // How many have been sent.
	expectsProgress  []int64 // The IDs of the watches that get periodic notifications within the time of a program.
	replays          bool    // Events can wait for etcd's loop that serves the watches which are behind.

	creations chan *pb.WatchResponse
	ended     chan struct{} // It is closed when the reader has returned, after which its fields can be read.

	// The reader owns these. It replaces the stream only if it reopens, and then the program sends nothing.
	stream      grpc.ClientStream
	closeStream context.CancelFunc
	deliveries  []delivery
	createdAt   map[int64]time.Time
	err         error

	mu           sync.Mutex // Guards the fields below.
	lastActivity time.Time
	pauseEnd     time.Time
	periodic     []delivery // The progress notifications, which are among the deliveries too.
}

// delivery is one response, other than that to a creation request.
type delivery struct {
	message proto.Message
	at      time.Time
	isTwice bool // It is a reply to a progress request, and the same reply has followed it at once.
}

func (d delivery) isProgressReply() bool {
	return d.watchID() == clientv3.InvalidWatchID && !d.isCancellation()
}

// isPeriodic reports whether it is the progress notification of one watch. A reply to a request is for the whole stream.
func (d delivery) isPeriodic() bool {
	r, isOfWatch := d.message.(*pb.WatchResponse)
	return isOfWatch && len(r.GetEvents()) == 0 && !r.GetCreated() && !r.GetCanceled() && !d.isProgressReply()
}

// mergeRepeatedReplies takes deliveries that are sorted by their watch, and marks a progress reply instead of keeping its
// repetition. The program's progress requests are over quietTime apart, so closer replies belong to one request.
func mergeRepeatedReplies(deliveries []delivery) (merged []delivery) {
	for _, d := range deliveries {
		if n := len(merged); n > 0 && d.isProgressReply() {
			if previous := &merged[n-1]; !previous.isTwice && proto.Equal(previous.message, d.message) && d.at.Sub(previous.at) < quietTime {
				previous.isTwice = true
				continue
			}
		}
		merged = append(merged, d)
	}
	return merged
}

func (d delivery) watchID() int64 {
	r, _ := d.message.(*pb.WatchResponse)
	return r.GetWatchId()
}

func (d delivery) events() int {
	r, _ := d.message.(*pb.WatchResponse)
	return len(r.GetEvents())
}

func (d delivery) isCancellation() bool {
	r, _ := d.message.(*pb.WatchResponse)
	return r.GetCanceled()
}

func (d delivery) isCompaction() bool {
	r, _ := d.message.(*pb.WatchResponse)
	return r.GetCompactRevision() != 0
}

func (f *followedStream) isObserver() bool { return f.method != pb.Watch_Watch_FullMethodName }

func (f *followedStream) open(requests []proto.Message) (err error) {
	var ctx context.Context
	ctx, f.closeStream = context.WithCancel(f.ctx)
	if f.stream, err = f.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: !f.isObserver()}, f.method); err != nil {
		return err
	}
	if f.send(requests...); f.isObserver() {
		_ = f.stream.CloseSend()
	}
	return nil
}

func (f *followedStream) send(requests ...proto.Message) {
	for _, r := range requests {
		_ = f.stream.SendMsg(r) // The reader reports a failure.
	}
}

// read takes the first request, from which it makes those of later streams.
func (f *followedStream) read(first proto.Message) {
	defer close(f.ended)
	for isReopened := false; f.err == nil; {
		var message proto.Message = &pb.WatchResponse{}
		if f.isObserver() {
			message = &v3electionpb.LeaderResponse{}
		}
		if f.err = f.stream.RecvMsg(message); f.err != nil {
			return
		}
		d := delivery{message: message, at: time.Now()}
		f.note(d)
		if f.halfCloses && d.isCancellation() {
			_ = f.stream.CloseSend()
		}
		switch r, _ := message.(*pb.WatchResponse); {
		case r.GetCreated() && !isReopened:
			f.onCreation(r)
		case r.GetCreated() && !r.GetCanceled():
		case r.GetCreated():
			r.Header = nil // Its revision depends on how soon the client has come back.
			fallthrough
		default:
			f.deliveries = append(f.deliveries, d)
			if n := len(r.GetEvents()); f.reopens && n > 0 && !r.GetFragment() {
				next := proto.CloneOf(first.(*pb.WatchRequest))
				next.GetCreateRequest().StartRevision = r.Events[n-1].Kv.ModRevision + 1
				f.closeStream()
				f.err, isReopened = f.open([]proto.Message{next}), true
			}
		}
	}
}

// note does not count a periodic notification as activity, because those go on while the cluster is quiet.
func (f *followedStream) note(d delivery) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if d.isPeriodic() {
		f.periodic = append(f.periodic, d)
	} else {
		f.lastActivity = d.at
	}
}

// periodicSince returns the progress notifications by the ID of their watch.
func (f *followedStream) periodicSince(t time.Time) map[int64][]delivery {
	f.mu.Lock()
	defer f.mu.Unlock()
	byWatch := map[int64][]delivery{}
	for _, d := range f.periodic {
		if d.at.After(t) {
			byWatch[d.watchID()] = append(byWatch[d.watchID()], d)
		}
	}
	return byWatch
}

// onCreation passes the reply on. After the first, a slow reader makes its pause.
func (f *followedStream) onCreation(r *pb.WatchResponse) {
	isFirst := len(f.createdAt) == 0
	f.createdAt[r.GetWatchId()] = time.Now()
	if isFirst {
		f.mu.Lock()
		f.pauseEnd = time.Now().Add(f.readerPause)
		f.mu.Unlock()
	}
	if f.creations <- r; isFirst {
		clock.Sleep(f.ctx, f.readerPause)
	}
}

func (f *followedStream) pausedUntil() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.pauseEnd
}

func (f *followedStream) wasActiveSince(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.lastActivity.Before(t) || f.pauseEnd.After(t)
}

func (f *followedStream) hasEnded() bool {
	select {
	case <-f.ended:
		return true
	default:
		return false
	}
}

// awaitCreation returns the reply to the next creation request, or the error of the stream.
func (f *followedStream) awaitCreation() (*pb.WatchResponse, error) {
	select {
	case r := <-f.creations:
		return r, nil
	case <-f.ended:
		if len(f.creations) > 0 {
			return <-f.creations, nil
		}
		return nil, f.err
	case <-time.After(hangTime):
		return nil, errHangs
	}
}

// close returns what the stream has delivered, and whether it was still open.
func (f *followedStream) close() ([]delivery, observation) {
	hadEnded := f.hasEnded()
	f.cancel()
	<-f.ended
	end, trailer := observation{subject: streamEnd, text: stillOpen}, metadata.MD(nil)
	if hadEnded {
		end, trailer = observeCall(streamEnd, nil, f.err, time.Now()), f.stream.Trailer()
	}
	if hasResponded := len(f.createdAt)+len(f.deliveries) > 0; hasResponded && !f.reopens {
		header, _ := f.stream.Header()
		end.head = f.headOf(header, trailer)
	}
	return f.deliveries, end
}
