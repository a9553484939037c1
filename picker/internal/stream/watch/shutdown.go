package watch

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const (
	// lastProgressWait is the longest that a gateway which is shutting down waits for the reply to its last progress request,
	// after the read in endAtShutdown has failed. It looks for the reply every lastProgressPoll.
	lastProgressWait, lastProgressPoll = 300 * time.Millisecond, 25 * time.Millisecond
	// maxShutdownWait limits how long endAtShutdown waits for the members. The gateway waits for at most a second.
	maxShutdownWait = 800 * time.Millisecond
	// deliveryPerStream is the time that a stop allows for the notifications of one stream to reach their client.
	// Nothing tells us when that has happened, and closing the connection discards whatever is still queued.
	deliveryPerStream = 250 * time.Microsecond
	// maxCompactionReads is how many reads a [compactionSearch] has in flight. The streams come in no particular order, so
	// each round trip leaves about one in that many undecided.
	maxCompactionReads = 16
)

// endAtShutdown prepares the client for resuming at the next gateway. It reads at the oldest revision from which the client
// would resume by itself. Only if that fails, as after a compaction, does the stream end with progress notifications,
// because an application that has not asked for them may not expect a response without events.
func (g *gatewayClient) endAtShutdown() {
	s := g.stream
	var clientsRevision, ownRevision *pb.RangeRequest
	s.update(func() { clientsRevision, ownRevision = s.session.CompactionCheck(), s.session.ProgressCheck() })
	if clientsRevision == nil {
		return // The stream has ended.
	}
	ctx, cancel := context.WithTimeout(s.ctx, maxShutdownWait)
	defer cancel()
	search, progress := g.stop.searchFor(token.Of(ctx)), lastProgress{stream: s}
	read := func(r *pb.RangeRequest) error {
		progress.request() // It then takes no round trip of its own.
		_, err := pb.NewKVClient(s.conn).Range(ctx, r)
		return err
	}
	if search.isKept(clientsRevision, read) {
		return
	}
	g.stop.toNotify.Add(1)
	// Thousands of progress requests would take most of the stop. The revision that we already have is usually new enough.
	if progress.isRequested() || !search.isKept(ownRevision, read) {
		progress.await(ctx)
	}
	if !search.isAnswered() {
		s.update(func() { s.rewindAfterOutage(time.Now()) }) // The client must not be told a revision that a restore may undo.
	}
	// The end of a stream costs both sides far more than a notification, so it must not get ahead of those of other streams.
	s.update(s.session.ReportProgress)
	time.Sleep(g.stop.deliveryTime())
	s.update(func() { s.fail(errGatewayStops) })
}

// lastProgress is the progress request with which a stream advances its watches before a stop.
type lastProgress struct {
	stream     *stream
	asked      *attempt // It is nil until the request has been made.
	isReplyDue func() bool
}

func (p *lastProgress) isRequested() bool { return p.asked != nil }

func (p *lastProgress) request() {
	if s := p.stream; !p.isRequested() {
		s.update(func() { p.asked, p.isReplyDue = s.Current, s.Current.state.RequestLastProgress(time.Now()) })
	}
}

// await makes the request unless that has been done, and waits for its reply for at most lastProgressWait.
func (p *lastProgress) await(ctx context.Context) {
	p.request()
	ctx, cancel := context.WithTimeout(ctx, lastProgressWait)
	defer cancel()
	for s, mayAdvance := p.stream, true; mayAdvance && ctx.Err() == nil; {
		send.Sleep(ctx, lastProgressPoll)
		s.update(func() { mayAdvance = p.isReplyDue() || s.newest() != p.asked }) // A replacement requests progress by itself.
	}
}

// sharedStop is what the streams of a stopping gateway have in common. The zero value is ready for use.
type sharedStop struct {
	toNotify atomic.Int64 // How many streams have found that they need notifications.

	mu sync.Mutex // Guards searches.
	// Each token has its own search, so that those which have expired do not hold up the others.
	searches map[string]*compactionSearch
}

// deliveryTime returns how long a stream stays open after its notifications, for the sake of all other streams.
func (s *sharedStop) deliveryTime() time.Duration {
	return min(time.Duration(s.toNotify.Load()-1)*deliveryPerStream, maxShutdownWait)
}

func (s *sharedStop) searchFor(ownToken string) *compactionSearch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.searches == nil {
		s.searches = map[string]*compactionSearch{}
	}
	if s.searches[ownToken] == nil {
		s.searches[ownToken] = &compactionSearch{slots: make(chan struct{}, maxCompactionReads), oldestKept: math.MaxInt64}
	}
	return s.searches[ownToken]
}

// compactionSearch lets streams share what their reads have shown. jetcd has a stream for each watch, and thousands of reads
// would not end in time.
type compactionSearch struct {
	slots chan struct{} // It has a value for each read in flight.

	mu              sync.Mutex // Guards the following fields.
	newestCompacted int64
	oldestKept      int64
	tokenIsRejected bool
}

// isKept reports whether etcd certainly still has the revision of a read. It sends that read unless others have decided it.
func (c *compactionSearch) isKept(read *pb.RangeRequest, sendRead func(*pb.RangeRequest) error) bool {
	c.slots <- struct{}{} // The reads of the other streams have about the same deadline.
	defer func() { <-c.slots }()
	if isKept, isDecided := c.lookUp(read.GetRevision()); isDecided {
		return isKept
	}
	err := sendRead(read)
	c.record(read.GetRevision(), err)
	return err == nil
}

// isAnswered reports whether a member has answered any of the reads, so that there is no outage.
func (c *compactionSearch) isAnswered() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.oldestKept < math.MaxInt64 || c.newestCompacted > 0 || c.tokenIsRejected
}

func (c *compactionSearch) lookUp(revision int64) (isKept, isDecided bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if revision == 0 || revision >= c.oldestKept { // A stream that has had no response has no revision.
		return true, true
	}
	return false, revision <= c.newestCompacted || c.tokenIsRejected
}

func (c *compactionSearch) record(revision int64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.oldestKept = min(c.oldestKept, revision)
	case rpctypes.Error(err) == rpctypes.ErrCompacted:
		c.newestCompacted = max(c.newestCompacted, revision)
	case token.FaultOf(err.Error()) != token.NotAtFault:
		c.tokenIsRejected = true
	}
}
