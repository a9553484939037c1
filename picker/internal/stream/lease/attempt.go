package lease

import (
	"cmp"
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// failurePause is the pause before and after a replacement that has failed. It keeps replacements from being opened in a
// tight loop.
const failurePause = 100 * time.Millisecond

// maxDoubt limits how long a renewal is repeated for the sake of a member in a later term. That member may never have room for
// the stream, and the later renewals wait meanwhile.
const maxDoubt = time.Second

// attempt is one of the gRPC streams behind a keepalive stream. It has one goroutine that receives and one that sends, and
// cancel ends both. The lock of its owner guards the fields after cancel.
type attempt struct {
	owner  *stream
	ctx    context.Context
	cancel context.CancelFunc

	stream *send.Stream // It is nil until the gRPC stream is open.
	plan   reopen.Plan
	advice inflight.Advice // The policy's latest advice about its member.
	// broken is true if the gRPC stream has ended. The attempt then stays current until a replacement is open.
	broken bool
	// brokenBy says why, for the log.
	brokenBy incident.Reason
	// needsPause is true if it has broken, and its replacement has to wait for failurePause.
	needsPause bool
	// isReturn is true if the attempt was opened only to bring the stream to the leader.
	isReturn bool
	// hasResponded is true once its member has renewed a lease, or has said that one is gone.
	hasResponded bool
	// isOverloaded is true if its latest response has come through a queue in which leases can expire.
	isOverloaded bool
	// promoted is when it became the current attempt. It is zero for the first.
	promoted time.Time

	// firstToSend is the renewal that a return sends first, even if the current attempt has had the response by then. Without it, a
	// fast follower could leave the leader nothing to respond to. It is nil once it has been sent.
	firstToSend *renewal
	// nextToSend is the lowest number of a renewal that it may still have to send.
	nextToSend int
	// sent holds the renewals that it has sent and had no response to. The other attempt may have had one.
	sent sentRenewals
}

func (s *stream) newAttempt(plan reopen.Plan) *attempt {
	a := &attempt{owner: s, plan: plan}
	a.ctx, a.cancel = context.WithCancel(s.ctx)
	return a
}

// Close implements handover.Attempt.
func (a *attempt) Close() { a.cancel() }

// Advise implements inflight.Mover.
func (a *attempt) Advise(advice inflight.Advice) {
	a.owner.update(func() {
		if !a.broken {
			a.advice = advice
		}
	})
}

// isInUse reports whether the attempt is the current one or the replacement of a stream that has not ended.
func (a *attempt) isInUse() bool {
	s := a.owner
	return s.err == nil && (a == s.Current || a == s.Replacement)
}

// update calls change under the lock of the stream, unless the attempt is no longer in use. It reports whether it has called
// it.
func (a *attempt) update(change func()) (inUse bool) {
	a.owner.update(func() {
		if inUse = a.isInUse(); inUse {
			change()
		}
	})
	return inUse
}

func (a *attempt) open(config send.StreamConfig) (*send.Stream, error) {
	config.Method, config.Open, config.Mover = pb.Lease_LeaseKeepAlive_FullMethodName, a.owner.open, a
	config.Options, config.Events = a.owner.planner.Options, a.owner.planner.Events
	return send.OpenStream(a.ctx, config)
}

// run is the goroutine of a replacement. It opens the gRPC stream, on which all pending renewals are then sent again.
func (a *attempt) run(afterFailure bool, config send.StreamConfig) {
	if afterFailure {
		send.Sleep(a.ctx, failurePause)
	}
	opened, err := a.open(config)
	if err != nil {
		send.Sleep(a.ctx, failurePause)
		a.update(func() { a.owner.onEnd(a, err) })
	} else if a.update(func() { a.stream = opened }) {
		a.serve()
	}
}

// serve sends renewals and receives responses until the gRPC stream ends, or its member turns out to be deposed.
func (a *attempt) serve() {
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(a.sendRenewals)
	for {
		r, err := a.receive()
		if err != nil {
			a.update(func() { a.owner.onEnd(a, err) })
			return
		}
		a.update(func() { a.owner.onResponse(a, r) })
	}
}

// receive lets no deposed leader call a lease gone. A partitioned one goes on responding for a while after its successor has
// been elected, and knows no lease that was granted since.
func (a *attempt) receive() (*pb.LeaseKeepAliveResponse, error) {
	r := &pb.LeaseKeepAliveResponse{}
	if err := a.stream.RecvMsg(r); err != nil {
		return nil, err
	}
	if r.GetTTL() <= 0 && a.stream.MayBeDeposed(r.GetHeader()) && a.mayAskAgain() {
		return nil, reopen.ErrDeposed
	}
	return r, nil
}

// mayAskAgain reports whether the renewal that has just been answered is younger than maxDoubt. A stream on a full
// connection has to stay, because it might find no room again.
func (a *attempt) mayAskAgain() bool {
	if a.stream.IsOnFullConn() {
		return false
	}
	a.owner.mu.Lock()
	defer a.owner.mu.Unlock()
	return !a.sent.isEmpty() && time.Since(a.sent.oldest().requested) < maxDoubt
}

func (a *attempt) sendRenewals() {
	for renewal := a.nextRenewal(); renewal != nil; renewal = a.nextRenewal() {
		if a.stream.SendMsg(renewal) != nil {
			return // The stream has ended, and RecvMsg returns the cause.
		}
	}
	_ = a.stream.CloseSend()
}

// nextRenewal waits for a pending renewal that this attempt has not sent yet. It returns nil when there will be no more.
func (a *attempt) nextRenewal() *pb.LeaseKeepAliveRequest {
	s := a.owner
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; a.isInUse(); s.changed.Wait() {
		if r := cmp.Or(a.firstToSend, s.backlog.pendingFrom(a.nextToSend)); r != nil {
			a.firstToSend = nil
			a.nextToSend = r.number + 1
			a.sent.add(time.Now(), r)
			return r.request
		}
		if s.halfClosed {
			break
		}
	}
	return nil
}
