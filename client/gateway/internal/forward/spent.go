package forward

import (
	"context"
	"io"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/prober/incident"
)

// A watch stream is spent when its client has half-closed it and it has no watch left. The picker then releases the stream
// to the member. etcd would keep the client's stream open, and jetcd depends on that: it reports an orderly end as a second
// completion of the watch. So we hold such a stream too, but only up to a bound, because jetcd never cancels it.

var errStopping = status.Error(codes.Unavailable, "quorumwise: the gateway is stopping")

// spentError takes the place of io.EOF at the end of a spent stream. It never reaches a client.
type spentError struct{ wasRefused bool }

func (spentError) Error() string { return "the watch stream is spent" }

// status returns the end that does least harm, given its cause. jetcd ignores an error once a watch is over. But it
// retries a refused watch on a new stream, and an error on the old one would then close or duplicate that watch.
func (e spentError) status(cause error) error {
	if e.wasRefused {
		return nil
	}
	return cause
}

// watchStream is a watch stream to the members. It tells a spent stream from one that a peer has ended, whose client has
// to learn of that.
type watchStream struct {
	grpc.ClientStream
	isHalfClosed atomic.Bool

	// Only RecvMsg uses these.
	watches    int  // It falls below zero if a compacted watch is also cancelled.
	wasRefused bool // The latest creation request has failed.
}

// CloseSend implements grpc.ClientStream.
func (s *watchStream) CloseSend() error {
	s.isHalfClosed.Store(true)
	return s.ClientStream.CloseSend()
}

// RecvMsg implements grpc.ClientStream.
func (s *watchStream) RecvMsg(m message) error {
	switch r, err := m.(*pb.WatchResponse), s.ClientStream.RecvMsg(m); {
	case err == io.EOF && s.isHalfClosed.Load() && s.watches <= 0:
		return spentError{wasRefused: s.wasRefused}
	case err != nil:
		return err
	case r.GetCreated() && r.GetCanceled():
		s.wasRefused = true
	case r.GetCreated():
		s.watches, s.wasRefused = s.watches+1, false
	case r.GetCanceled():
		s.watches--
	}
	return nil
}

// holdSpent returns the status of a spent stream when its client has left, when the [spentPool] evicts it, or when
// the gateway stops. A connection that has only spent streams thus does not delay a stop.
func (c *Config) holdSpent(ctx context.Context, spent spentError) error {
	held, remove := c.spent.add(connectionOf(ctx))
	defer remove()
	select {
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	case <-held.Done():
		c.noteEnd(ctx, incident.WatchStream, halfClosed)
		return spent.status(context.Cause(held))
	case <-c.work.Stopping():
		return spent.status(errStopping)
	}
}
