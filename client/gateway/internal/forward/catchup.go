package forward

import (
	"context"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

// pacedWatchStream is a watch stream to the members that asks for history only when there is memory for it. One reservation
// is enough for any number of watches, because flow control bounds what a stream takes in at once.
type pacedWatchStream struct {
	grpc.ClientStream
	ctx     context.Context
	budget  *memory.Budget
	catchUp atomic.Pointer[memory.CatchUp] // It is nil, or has ended, unless a history is due.
	// oldestStart is the lowest start revision of the watches for which catchUp stands.
	oldestStart atomic.Int64
}

// SendMsg implements grpc.ClientStream.
func (s *pacedWatchStream) SendMsg(m message) error {
	start := m.(*pb.WatchRequest).GetCreateRequest().GetStartRevision()
	switch {
	case start <= 0:
	case !s.catchUp.Load().IsOpen():
		catchUp, err := s.budget.BeginCatchUp(s.ctx, connectionOf(s.ctx).memory.Account(memory.Watches))
		if err != nil {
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
	err := s.ClientStream.RecvMsg(m)
	if s.catchUp.Load() == nil {
		return err
	}
	r := m.(*pb.WatchResponse)
	hasNoHistory := r.GetCreated() && r.GetHeader().GetRevision() < s.oldestStart.Load()
	switch {
	case err != nil, hasNoHistory, len(r.GetEvents()) > 0:
		s.catchUp.Swap(nil).End(sizeOf(r) >= largeResponse)
	case r.GetCreated():
		s.catchUp.Load().NoteCreated()
	}
	return err
}
