package inflight

import (
	"cmp"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

const (
	// smoothedReads is about how many of the latest reads make up a latency.
	smoothedReads = 8
	// readLatencyLasts is how long a latency says something about a member's load. After that, the next sample replaces it.
	readLatencyLasts = time.Second
	// A latency is due to be measured again after remeasureFactor times its length, but within maxRemeasureWait. The worse a
	// member has been, the more rarely it thus costs a check or a slow read.
	remeasureFactor  = 30
	maxRemeasureWait = 10 * time.Second
	// refusalLatency is what counts for a follower that has refused a token, or its quick refusals would attract the reads.
	refusalLatency = time.Second
)

// ReadLatency describes the point reads ([rpc.Request.IsPointRead]) and the checks on one connection. A client has few
// calls in flight, so only their latency shows it the load from other clients.
type ReadLatency struct {
	// Current is the smoothed latency, or how long the reads in flight have gone without any answer if that is longer.
	Current time.Duration
	// Lowest is that of the fastest read that has needed a quorum, or zero.
	Lowest time.Duration
	// Size is that of the largest recent response, in bytes. It fades as that response's share in Current does.
	Size int
	// IsKnown is false until the first read or check has ended.
	IsKnown bool
	// IsOutdated is true if none is in flight, and the latency is due to be measured again.
	IsOutdated bool
}

// readTimes is the state behind a [ReadLatency].
type readTimes struct {
	smoothed, lowest time.Duration
	size             int
	inFlight         int
	waitingSince     time.Time // When the first of those in flight began, or the latest one ended.
	lastEnd          time.Time
}

func (c *Call) isLatencySample() bool {
	return c.isAwaited() && (c.IsPointRead() || c.Kind == rpc.Check)
}

func (r *readTimes) onStart(now time.Time) {
	if r.inFlight == 0 {
		r.waitingSince = now
	}
	r.inFlight++
}

// onEnd counts a failed read too, or else a path on which all reads time out would go on looking fast.
func (r *readTimes) onEnd(now time.Time, s *send, err error) {
	took := now.Sub(s.placed.Started)
	if !s.placed.AtLeader && status.Code(err) == codes.Unauthenticated {
		took = refusalLatency
	}
	if now.Sub(r.lastEnd) >= readLatencyLasts {
		r.smoothed = took
	}
	r.smoothed += (took - r.smoothed) / smoothedReads
	if err == nil && !s.call.NeedsNoQuorum() {
		r.lowest = min(took, cmp.Or(r.lowest, took))
	}
	r.inFlight--
	r.waitingSince = now
	r.lastEnd = now
}

// NoteReadSize takes in the size of the response to a read of one key.
func (m *Conn) NoteReadSize(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads.size = max(bytes, m.reads.size-m.reads.size/smoothedReads)
}

// ReadLatency returns the current state.
func (m *Conn) ReadLatency(now time.Time) ReadLatency {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &m.reads
	l := ReadLatency{Current: r.smoothed, Lowest: r.lowest, Size: r.size, IsKnown: !r.lastEnd.IsZero()}
	if r.inFlight > 0 {
		l.Current = max(l.Current, now.Sub(r.waitingSince))
	} else {
		l.IsOutdated = now.Sub(r.lastEnd) >= min(max(remeasureFactor*r.smoothed, readLatencyLasts), maxRemeasureWait)
	}
	return l
}
