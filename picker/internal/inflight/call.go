// Package inflight is for the picker, and records which calls are in flight on which connection, and what their answers
// have shown. It decides nothing: package send makes the calls, and package route places and ends them.
//
//	call.go           one call, which is also its context; stream.go has what a stream adds, and the policy's advice to it
//	wait.go           how long a call has waited for its first response
//	conn.go           the calls on one connection, and its socket
//	quorum.go         what the responses show about the member's quorum
//	latency.go        how long the leader's writes take
//	readlatency.go    how long the reads of one key take
//	lateness.go       when a connection's calls are late
//	use.go            what a connection carries, which decides how often its member is checked
//	changes.go        signs of an election or a restart
//	newest.go         which connection has shown the newest revision
//	streamlimit.go    how many streams the member allows
//	closingwrites.go  the writes to send when the client is closed
package inflight

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/leaselog"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// ErrNoMember ends a stream that has [StreamInfo.FailWithoutMembers].
var ErrNoMember = status.Error(codes.Unavailable, "quorumwise: the gateway is connected to no member of etcd")

// ErrUnverified ends an attempt whose connection was replaced just after the pick. None of it has been sent.
var ErrUnverified = status.Error(codes.Unavailable, "quorumwise: the member on a new connection has not been identified yet")

// Call is one attempt of an RPC. It is also the attempt's context, which is how Pick finds it.
// Its exported fields do not change once gRPC has it.
type Call struct {
	context.Context
	rpc.Request
	Attempt  int                     // How many came before it, without those that were refused.
	End      context.CancelCauseFunc // Any goroutine may call it.
	Stream   *StreamInfo             // Nil for a unary call.
	Required *Conn                   // Nil unless only this connection will do.
	Refusers Refusers                // Of the earlier attempts.
	Caller   CallerKey

	// An interceptor after ours can send a call several times, even concurrently. The usual single
	// send uses this one, so that Pick does not allocate.
	spare     send
	spareBusy atomic.Bool

	wait           atomic.Pointer[Wait]      // That of the latest send, until it has a response. It is nil without a simple token.
	isDownloading  atomic.Bool               // See NoteDownloading.
	receivingSince atomic.Pointer[time.Time] // It is nil unless the caller of a download waits for a message.

	mu      sync.Mutex // Guards the fields below, which describe the latest send and the next.
	conn    *Conn
	placed  Placement
	arrival Arrival
	heldBy  Policy // The policy that has kept the call waiting, or nil.
	heldFor *Conn  // The connection for whose check a write has waited, or nil.
}

// CallerKey is equal for the calls of one client of the gateway, and nil for those of the library. It is only compared.
type CallerKey any

// Arrival is when a send was first offered to the policy, which may pick it several times.
type Arrival struct {
	At   time.Time
	Turn uint32 // Its position in a round robin.
}

// Placement records how a call came to its member.
type Placement struct {
	Started  time.Time
	Routed   time.Time // When its routes were planned.
	Choices  int       // How many members took watches then.
	AtLeader bool
	Policy   Policy
}

// SpansElection reports whether the call has outlasted an election, see [Policy.ElectedSince].
func (p Placement) SpansElection() bool { return p.Policy != nil && p.Policy.ElectedSince(p.Started) }

// SeesOutage is [Policy.SeesOutage], and false for a call that our policy has not placed.
func (p Placement) SeesOutage() bool { return p.Policy != nil && p.Policy.SeesOutage() }

// Policy is what a call can ask the policy that has placed it. The answers follow its latest routes.
type Policy interface {
	// Newest returns the record of the newest revision that its calls have seen.
	Newest() *Newest
	// HighWater returns the record of the highest revision that its watches have seen.
	HighWater() *HighWater
	// HasUntried reports whether a member that is not among the refusers can take the request.
	HasUntried(rpc.Request, Refusers) bool
	// HasLaterTerm reports whether a usable member, other than the sender and the refusers, is in a later term than a header.
	HasLaterTerm(header *pb.ResponseHeader, sender *Conn, refusers Refusers) bool
	// SeesOutage reports whether the cluster has had a leader, and no member passes its checks now.
	SeesOutage() bool
	// SeesQuorumAtInterval reports whether the application has set a check interval, and the checks show a quorum.
	// That is at most 2 s old while the client has a stream.
	SeesQuorumAtInterval() bool
	// RenewalLeader reports whether a keepalive stream on the connection is at a leader that works. It returns that leader's
	// term if the stream is there or could move there, and otherwise zero. See also [StreamInfo.OverloadsFollower].
	RenewalLeader(conn *Conn, overloadsFollower bool) (term uint64, isAtConn bool)
	// NoteRoom has the streams that wait for room on a connection placed again. It does not block.
	NoteRoom()
	// RunningSince returns since when the cluster has certainly not been restored, or nil.
	RunningSince() *time.Time
	// ClosingWrites returns what it sends when its channel is closed.
	ClosingWrites() *ClosingWrites
	// ElectedSince reports whether a leader has been lost and replaced since the given time. The answer to a write of
	// that age has waited for the election or for the end of a partition, so it shows a quorum but no latency.
	ElectedSince(time.Time) bool
	// Incidents returns the log for what happens to its calls.
	Incidents() *incident.Log
	// Leases returns what finds the lost leases for that log.
	Leases() *leaselog.Monitor
}

// Refusers are the members that have refused a request which another member may accept. It can try each once.
type Refusers []*Conn

type callKey struct{}

// NewCall returns an attempt that ends with ctx. It must be released with End or [Call.Succeeded].
func NewCall(ctx context.Context, r rpc.Request) *Call {
	c := &Call{Request: r}
	c.Context, c.End = context.WithCancelCause(ctx)
	c.spare.init(c)
	return c
}

// CallOf returns the call that ctx is derived from. There is none if the RPC has not passed our interceptors.
func CallOf(ctx context.Context) (_ *Call, tracked bool) {
	c, tracked := ctx.Value(callKey{}).(*Call)
	return c, tracked
}

// Value implements context.Context.
func (c *Call) Value(key any) any {
	if key == (callKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// IsLasting reports whether the call is a stream that can stay open for long, and so counts towards [StreamCap].
func (c *Call) IsLasting() bool { return c.Stream != nil && !c.Stream.IsBrief }

// IsPooled reports whether the gateway spreads such calls over further connections. That includes a download, which stays open
// for as long as its client does not read.
func (c *Call) IsPooled() bool { return c.IsLasting() || c.Kind == rpc.Download }

// Arrive returns the same until the call is sent. The first time, it takes the next of the turns.
func (c *Call) Arrive(now time.Time, turns *atomic.Uint32) Arrival {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.arrival.At.IsZero() {
		c.arrival = Arrival{At: now, Turn: turns.Add(1)}
	}
	return c.arrival
}

// LatestSend returns a nil connection if the call was not sent, or if another policy has routed it.
func (c *Call) LatestSend() (*Conn, Placement) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn, c.placed
}

// NoteHeld records that a policy has seen the call without placing it, and reports whether that was the first time.
func (c *Call) NoteHeld(by Policy) (isFirst bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isFirst, c.heldBy = c.heldBy == nil, by
	return isFirst
}

// NoteAwaitedCheck records that a write waits for a check on the connection.
func (c *Call) NoteAwaitedCheck(conn *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heldFor = conn
}

// Endpoint returns where the call was sent or has waited for a check, or "". The receiver may be nil.
func (c *Call) Endpoint() string {
	if c == nil {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn := cmp.Or(c.conn, c.heldFor); conn != nil {
		return conn.Address
	}
	return ""
}

// Incidents returns the log of the policy that has seen the call, or nil. The receiver may be nil.
func (c *Call) Incidents() *incident.Log {
	if policy := c.policy(); policy != nil {
		return policy.Incidents()
	}
	return nil
}

// Leases is like [Call.Incidents] for the monitor of leases.
func (c *Call) Leases() *leaselog.Monitor {
	if policy := c.policy(); policy != nil {
		return policy.Leases()
	}
	return nil
}

func (c *Call) policy() Policy {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return cmp.Or(c.placed.Policy, c.heldBy)
}

// NoteDownloading records that the response to a download has begun, and that its caller waits for a message from now on.
func (c *Call) NoteDownloading(now time.Time) {
	c.isDownloading.Store(true)
	c.receivingSince.Store(&now)
}

// NoteReceived records that the caller of a download no longer waits for a message.
func (c *Call) NoteReceived() { c.receivingSince.Store(nil) }

// IsOpen reports whether a stream has been placed, and gRPC is not done with it yet.
func (c *Call) IsOpen() bool { return c.spareBusy.Load() }

// WasSent reports whether our policy has given the call to a member.
func (c *Call) WasSent() bool {
	m, _ := c.LatestSend()
	return m != nil
}

// Succeeded releases a unary call that was answered.
func (c *Call) Succeeded() {
	c.End(nil)
	switch m, placed := c.LatestSend(); {
	case m == nil:
	case c.ShowsQuorum(), c.Kind == rpc.Write && placed.SpansElection():
		m.Quorum.OnRead(time.Now())
	case c.Kind == rpc.Write:
		now := time.Now()
		m.Quorum.OnWrite(now, now.Sub(placed.Started))
		if placed.AtLeader {
			m.Writes.Observe(now, now.Sub(placed.Started))
		}
	case c.Repeatable() && !c.NeedsNoQuorum():
		m.Quorum.OnCostlyCall(time.Now())
	}
}

// Observe takes note of the revision and the term in a response, before its caller gets it.
func (c *Call) Observe(header *pb.ResponseHeader) {
	m, placed := c.LatestSend()
	if placed.Policy == nil {
		return
	}
	placed.Policy.Newest().Observe(m, header, c.Mutates() || c.Kind == rpc.Login)
	if m.Changes.onTerm(header.GetRaftTerm()) && m.OnUse != nil {
		m.OnUse()
	}
}

// IsFromOldTerm reports whether another member would answer the call with a later raft term, see [Policy.HasLaterTerm].
func (c *Call) IsFromOldTerm(header *pb.ResponseHeader) bool {
	m, placed := c.LatestSend()
	return placed.Policy != nil && placed.Policy.HasLaterTerm(header, m, c.Refusers)
}

// Refused adds the member of the call to its refusers, and reports whether there is another member to try.
func (c *Call) Refused(earlier Refusers) (all Refusers, tryAnother bool) {
	conn, placed := c.LatestSend()
	if placed.Policy == nil || slices.Contains(earlier, conn) {
		return earlier, false
	}
	all = append(slices.Clip(earlier), conn)
	return all, placed.Policy.HasUntried(c.Request, all)
}

// Track lists the call as in flight on a connection, until gRPC calls the returned function.
func (c *Call) Track(m *Conn, p Placement) func(balancer.DoneInfo) {
	s := &c.spare
	if c.spareBusy.Swap(true) {
		s = new(send).init(c)
	}
	s.conn, s.placed = m, p
	c.mu.Lock()
	c.conn, c.placed, c.arrival = m, p, Arrival{}
	c.mu.Unlock()
	m.add(s)
	return s.done
}

// send is a call's stay on one member, from Pick until gRPC is done with it.
type send struct {
	call         *Call
	done         func(balancer.DoneInfo)
	conn         *Conn
	placed       Placement
	countedIn    *streamCounts // Nil for a unary call.
	older, newer *send         // The list of its connection, under the lock of that.
}

func (s *send) init(c *Call) *send {
	s.call = c
	s.done = func(info balancer.DoneInfo) {
		if c.Kind == rpc.Write && info.Err != nil && c.Err() != nil {
			s.conn.AbandonWrite()
		}
		if c.Kind == rpc.Write && rpc.EndsLikeAContext(info.Err) && s.wasDelayed() {
			s.conn.Quorum.OnUnansweredWrite(time.Since(s.placed.Started))
		}
		c.NoteResult(info.Err)
		s.conn.remove(s, info.Err)
		if s == &c.spare {
			c.spareBusy.Store(false)
		}
	}
	return s
}

// wasDelayed reports whether the wait before a send has taken a noticeable part of its timeout, and so may be why the call
// has failed. Otherwise that was a stall or an election, which says nothing about the calls that follow.
func (s *send) wasDelayed() bool {
	const noticeablePart = 20
	deadline, hasDeadline := s.call.Deadline()
	waited := s.call.Timeout - deadline.Sub(s.placed.Started)
	return hasDeadline && waited >= s.call.Timeout/noticeablePart && !s.placed.SpansElection()
}

// CallState is a copy of what the pure rules need to know about a call.
type CallState struct {
	Call *Call
	rpc.Request
	Placement
	Attempt int
	Mover   Mover // See StreamInfo.
	// IsDownloading is true for a download whose response has begun, so that it cannot be repeated.
	IsDownloading bool
	// ReceivingSince is when the caller of such a download began to wait for the next message. It is zero while it does not.
	ReceivingSince time.Time
	FailIfSilent   bool // See StreamInfo.
}

// state requires the lock of the connection.
func (s *send) state() CallState {
	c := s.call
	state := CallState{Call: c, Request: c.Request, Placement: s.placed, Attempt: c.Attempt, IsDownloading: c.isDownloading.Load()}
	if c.Stream != nil {
		state.Mover = c.Stream.Mover
		state.FailIfSilent = c.Stream.FailIfSilent
	}
	if since := c.receivingSince.Load(); since != nil {
		state.ReceivingSince = *since
	}
	return state
}
