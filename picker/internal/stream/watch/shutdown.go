package watch

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const (
	// lastProgressWait is the longest that a gateway which is shutting down waits for the reply to its last progress request,
	// after the read in endAtShutdown has failed. It looks for the reply every lastProgressPoll.
	lastProgressWait, lastProgressPoll = 300 * time.Millisecond, 25 * time.Millisecond
	// maxShutdownWait limits how long endAtShutdown waits for the members. The gateway waits for at most a second.
	maxShutdownWait = 800 * time.Millisecond
	// deliveryPerStream is the time that a stop allows for passing on the end of one stream, and for a client to read it.
	// Nothing tells us when that has happened, and closing the connection discards whatever is still queued.
	deliveryPerStream = 500 * time.Microsecond
	// maxCompactionReads is how many reads a [sharedStop] has in flight. The streams come in no particular order, so
	// each round trip leaves about one in that many undecided.
	maxCompactionReads = 16
	// maxSlotWait is when a stream makes its own read all the same. The reads with other expired tokens decide nothing for it.
	maxSlotWait = 200 * time.Millisecond
)

// endAtShutdown prepares the client for resuming at the next gateway. It reads at the oldest revision from which the client
// would resume by itself. Only if that fails, as after a compaction, does the stream end with progress notifications,
// because an application that has not asked for them may not expect a response without events.
func (g *gatewayClient) endAtShutdown() {
	s := g.stream
	var check *pb.RangeRequest
	var asked *attempt
	var isReplyDue func() bool
	s.update(func() {
		check = s.session.CompactionCheck()
		asked, isReplyDue = s.Current, s.Current.state.RequestLastProgress(time.Now())
	})
	if check == nil {
		return // The stream has ended.
	}
	ctx, cancel := context.WithTimeout(s.ctx, maxShutdownWait)
	defer cancel()
	if g.stop.isKept(ctx, s.conn, check) {
		return
	}
	ctx, cancel = context.WithTimeout(ctx, lastProgressWait)
	defer cancel()
	for mayAdvance := true; mayAdvance && ctx.Err() == nil; {
		send.Sleep(ctx, lastProgressPoll)
		s.update(func() { mayAdvance = isReplyDue() || s.newest() != asked }) // A replacement requests progress by itself.
	}
	s.update(g.endWithProgress)
	time.Sleep(g.stop.takeDeliveryTime())
}

// sharedStop lets the streams of a stopping gateway share what their reads have shown. jetcd has a stream for each
// watch, and thousands of reads would not end in time. Each read has the token and a key of its own stream.
type sharedStop struct {
	slots    chan struct{} // It has a value for each read in flight.
	notified atomic.Int64  // How many streams have ended with notifications.

	mu              sync.Mutex // Guards the following fields.
	newestCompacted int64
	oldestKept      int64 // It is zero until a read has succeeded.
	rejectedTokens  map[string]bool
}

func newSharedStop() *sharedStop {
	return &sharedStop{slots: make(chan struct{}, maxCompactionReads), rejectedTokens: map[string]bool{}}
}

// isKept reports whether etcd certainly still has the revision of a read. It sends that read unless others have decided it.
func (c *sharedStop) isKept(ctx context.Context, conn grpc.ClientConnInterface, read *pb.RangeRequest) bool {
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-time.After(maxSlotWait):
	}
	if isKept, isDecided := c.lookUp(token.Of(ctx), read.GetRevision()); isDecided {
		return isKept
	}
	_, err := pb.NewKVClient(conn).Range(ctx, read)
	c.record(token.Of(ctx), read.GetRevision(), err)
	return err == nil
}

func (c *sharedStop) lookUp(ownToken string, revision int64) (isKept, isDecided bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case revision == 0: // The stream has had no response.
		return true, true
	case revision <= c.newestCompacted:
		return false, true
	case c.oldestKept != 0 && revision >= c.oldestKept:
		return true, true
	}
	return false, c.rejectedTokens[ownToken]
}

func (c *sharedStop) record(ownToken string, revision int64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.oldestKept = min(cmp.Or(c.oldestKept, revision), revision)
	case rpctypes.Error(err) == rpctypes.ErrCompacted:
		c.newestCompacted = max(c.newestCompacted, revision)
	case token.FaultOf(err.Error()) != token.NotAtFault:
		c.rejectedTokens[ownToken] = true
	}
}

// takeDeliveryTime counts a stream that has ended with notifications, and returns the time for those that are queued before it.
func (c *sharedStop) takeDeliveryTime() time.Duration {
	return min(time.Duration(c.notified.Add(1)-1)*deliveryPerStream, maxShutdownWait)
}
