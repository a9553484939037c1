package forward

import (
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/client/gateway/internal/pending"
)

// This file says which calls a stopping gateway waits for. Package pending explains why it does not wait for all.

// beginCall counts a call that finishes by itself, which an unknown method is assumed to do.
func (c *Config) beginCall(name string) (end func()) {
	switch name {
	case pb.Watch_Watch_FullMethodName, pb.Lease_LeaseKeepAlive_FullMethodName, elections + "Observe", healthpb.Health_Watch_FullMethodName:
		return func() {} // Only a part of these counts, see [renewalStream] and [caller.AtStop].
	case locks + "Lock", elections + "Campaign":
		return c.work.BeginQueued()
	}
	c.work.Begin()
	return c.work.End
}

// renewalStream is a keepalive stream to the members. It counts as work while the gateway waits for the response to a renewal.
type renewalStream struct {
	grpc.ClientStream
	work *pending.Work

	mu          sync.Mutex         // Guards the fields below.
	unanswered  map[int64]struct{} // The IDs of the leases. One response can answer several renewals of a lease.
	isReceiving bool               // It stays false while the client does not read, and after the stream has ended.
}

func newRenewalStream(member grpc.ClientStream, work *pending.Work) *renewalStream {
	return &renewalStream{ClientStream: member, work: work, unanswered: make(map[int64]struct{})}
}

func (s *renewalStream) isWaiting() bool { return s.isReceiving && len(s.unanswered) > 0 }

func (s *renewalStream) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wasWaiting := s.isWaiting()
	if change(); s.isWaiting() {
		s.work.Begin()
	}
	if wasWaiting {
		s.work.End()
	}
}

// SendMsg implements grpc.ClientStream. A late renewal does not count, because a client with many leases never pauses.
func (s *renewalStream) SendMsg(m message) error {
	if request, isRenewal := m.(*pb.LeaseKeepAliveRequest); isRenewal && !s.work.IsLate() {
		s.update(func() { s.unanswered[request.GetID()] = struct{}{} })
	}
	return s.ClientStream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (s *renewalStream) RecvMsg(m message) error {
	s.update(func() { s.isReceiving = true })
	err := s.ClientStream.RecvMsg(m)
	response, _ := m.(*pb.LeaseKeepAliveResponse)
	s.update(func() {
		s.isReceiving = false
		delete(s.unanswered, response.GetID())
	})
	return err
}

// maxQueued is the longest that a queued response counts as work, so that an unread one does not delay a stop days later.
const maxQueued = 10 * time.Second

// beginDelivery counts a large response that is queued for its client. A watch resumes by itself, so its events do not count.
func (c *Config) beginDelivery(response message) (end func()) {
	if _, isWatch := response.(*pb.WatchResponse); isWatch {
		return func() {}
	}
	c.work.Begin()
	overdue := time.AfterFunc(maxQueued, c.work.End)
	return func() {
		if overdue.Stop() {
			c.work.End()
		}
	}
}
