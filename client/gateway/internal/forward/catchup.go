package forward

import (
	"context"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

// pacedWatchStream is a watch stream to the members that asks for history only when there is memory for it. One reservation
// is enough for any number of watches, because flow control bounds what a stream takes in at once.
type pacedWatchStream struct {
	grpc.ClientStream
	config *Config
	ctx    context.Context
	cancel context.CancelCauseFunc

	catchUp     atomic.Pointer[memory.CatchUp] // It is nil, or has ended, unless a history is due.
	oldestStart atomic.Int64                   // The lowest start revision of the watches for which catchUp stands.

	// Only RecvMsg uses these.
	createdAt   int64  // The revision in the latest creation response.
	releaseRest func() // It is nil unless the picker holds further parts of a history.
}

// SendMsg implements grpc.ClientStream.
func (s *pacedWatchStream) SendMsg(m message) error {
	start := m.(*pb.WatchRequest).GetCreateRequest().GetStartRevision()
	switch {
	case start <= 0:
	case !s.catchUp.Load().IsOpen():
		waiting := s.config.noteIfWaitLasts(s.ctx)
		catchUp, err := s.config.memory.Streams.BeginCatchUp(s.ctx, connectionOf(s.ctx).memory)
		waiting.Stop()
		if err != nil {
			s.cancel(err)
			return err
		}
		s.oldestStart.Store(start)
		s.catchUp.Store(catchUp)
	case start < s.oldestStart.Load():
		s.oldestStart.Store(start)
	}
	return s.ClientStream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *pacedWatchStream) RecvMsg(m message) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		s.catchUp.Swap(nil).End(0)
		if refusal := context.Cause(s.ctx); status.Code(refusal) == codes.ResourceExhausted {
			return refusal
		}
		return err
	}
	r := m.(*pb.WatchResponse)
	if s.releaseRest != nil && !s.isPart(r) {
		s.releaseRest()
		s.releaseRest = nil
	}
	switch {
	case s.catchUp.Load() == nil:
	case len(r.GetEvents()) > 0:
		s.onHistory(r)
	case !r.GetCreated():
	case r.GetHeader().GetRevision() < s.oldestStart.Load(): // There is no history.
		s.catchUp.Swap(nil).End(0)
	default:
		s.createdAt = r.GetHeader().GetRevision()
		s.catchUp.Load().NoteCreated()
	}
	return nil
}

// isPart reports whether more of a history follows. The picker splits a large one, and gives each part but the last the revision
// of its last event.
func (s *pacedWatchStream) isPart(r *pb.WatchResponse) bool {
	reached := r.GetHeader().GetRevision()
	return len(r.GetEvents()) > 0 && reached >= s.oldestStart.Load() && reached < s.createdAt
}

// onHistory replaces the reservation by an estimate of what has arrived, until the client has been sent all of that.
func (s *pacedWatchStream) onHistory(first *pb.WatchResponse) {
	size := memory.Bytes(sizeOf(first))
	if s.isPart(first) && s.releaseRest == nil {
		revisionsUpTo := func(end int64) memory.Bytes { return memory.Bytes(min(end-s.oldestStart.Load()+1, maxBatchRevisions)) }
		size = min(size*revisionsUpTo(s.createdAt)/max(1, revisionsUpTo(first.GetHeader().GetRevision())), memory.MaxHistory)
		rest := s.config.memory.Streams.Charge(connectionOf(s.ctx).memory, size)
		keep := context.AfterFunc(s.ctx, rest.Release)
		s.releaseRest = func() {
			keep()
			rest.Release()
		}
	}
	s.catchUp.Swap(nil).End(size)
}

// maxBatchRevisions is how many revisions of history etcd sends in one response.
const maxBatchRevisions = 1000
