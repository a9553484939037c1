package forward

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/mem"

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

// largeResponse is the size from which a response may have to wait for the client's flow control.
const largeResponse = 16 << 10

// maxQueued is the longest that a queued response counts as work, so that a lost one does not delay a stop days later.
const maxQueued = 10 * time.Second

// markerSpace is never written. It only has the capacity without which gRPC would not return a buffer to its pool.
var markerSpace = make([]byte, 0, largeResponse)

// send passes a response to the client, and counts a large one as work until gRPC has written it. SendMsg only queues a
// message, so a download can go on long after its handler has returned. The only sign of its end is that gRPC frees its
// buffers. So the response gets an empty buffer at its end, whose pool tells us of that.
func (c *Config) send(client grpc.ServerStream, response message) error {
	if raw, isRaw := response.(*rawResponse); isRaw && raw.data.Len() >= largeResponse {
		// gRPC does not free what is still queued when a connection ends, nor always when a call is cancelled.
		queued, written := context.WithTimeout(connectionOf(client.Context()).open, maxQueued)
		c.work.Begin()
		context.AfterFunc(queued, c.work.End)
		raw.data = append(raw.data, mem.NewBuffer(new(markerSpace), notifyingPool{onPut: written}))
	}
	return client.SendMsg(response)
}

type notifyingPool struct {
	mem.NopBufferPool
	onPut func()
}

// Put implements mem.BufferPool.
func (p notifyingPool) Put(*[]byte) { p.onPut() }
