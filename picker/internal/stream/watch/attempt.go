package watch

import (
	"context"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stack"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/stream/resume"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// attempt is one of the gRPC streams behind a watch stream. Its goroutines end with its context. The lock of its owner
// guards every field that changes.
type attempt struct {
	owner   *stream
	ctx     context.Context
	cancel  context.CancelFunc
	state   *resume.Stream  // The watches on this gRPC stream, and the requests to send on it.
	began   time.Time       // When it was decided to open the attempt.
	purpose purpose         // Why it was opened, if it is a replacement.
	reason  incident.Reason // The same, as the log reports it.
	plan    reopen.Plan     // Its token, and the members that it avoids.

	stream *send.Stream // It is nil until the gRPC stream is open.
	opened time.Time    // When the gRPC stream was opened.
	// revisionsLearnedSince is when the oldest gRPC stream was opened from which the watches may have their resume
	// revisions. A restore of the cluster since then would make those revisions invalid.
	revisionsLearnedSince time.Time
	ticker                *time.Timer     // It calls tick, which requests progress.
	versionTimer          *time.Timer     // It starts checkVersion, and is nil until a watch has been created.
	advice                inflight.Advice // The policy's latest advice about its member.
	adviceSince           time.Time       // When that advice last changed.
	ejectedStayLimit      time.Duration   // See attemptStatus. It is lowered when there is no token left to try.

	hasResponded           bool // The member has sent at least one response.
	hasArrived             bool // It has worked as the current attempt, and that has been reported.
	hasReportedHold        bool // It has been reported that watches cannot leave it, see noteHeldWatches.
	isForNewWatch          bool // It was opened only because a new watch was rejected.
	loggingIn, awaitsLogin bool // The goroutine of logIn is running, or that of awaitLogin has been started.
	sending, reading       bool // The goroutine of sendRequests, or that of readKeys, is running.
	verifyingStarts        bool // The goroutine of verifyStarts is running.
	stopped                bool // It has been canceled, and its responses no longer count.
}

// newAttempt adds an attempt to the session, which queues the creation of all watches for it. It is not open yet.
func (s *stream) newAttempt(why purpose, plan reopen.Plan) *attempt {
	a := &attempt{owner: s, state: s.session.Open(), began: time.Now(), purpose: why, plan: plan, ejectedStayLimit: maxEjectedStay}
	a.ctx, a.cancel = context.WithCancel(plan.Context(s.ctx))
	if plan.IsBorrowed() {
		a.state.RejectNewWatches(plan.OwnRejection())
	}
	a.revisionsLearnedSince = a.began
	return a
}

// Advise implements inflight.Mover.
func (a *attempt) Advise(advice inflight.Advice) {
	a.update(func() {
		if advice != a.advice {
			a.advice, a.adviceSince = advice, time.Now()
		}
	})
}

// status returns what the rules in move.go need to know about the attempt.
func (a *attempt) status() attemptStatus {
	return attemptStatus{
		advice: a.advice, adviceSince: a.adviceSince, began: a.began, purpose: a.purpose, open: a.stream != nil,
		complete: a.stream != nil && a.state.Complete(), stalled: a.state.Stalled(),
		backlogged: a.owner.isBacklogged(), ejectedStayLimit: a.ejectedStayLimit,
	}
}

// after returns what follows a failure of the attempt, or of one of its watches.
func (a *attempt) after(err error, standing reopen.Standing) (reopen.Step, reopen.Plan) {
	step, plan := a.owner.planner.After(time.Now(), a.plan, reopen.Failure{Err: err, Standing: standing, Member: a.stream})
	if !resumesInClient(err) {
		a.owner.planner.Events.OnFailure(a.stream.Attempt(), err, step.String())
	}
	return step, plan
}

// standing is that of the whole gRPC stream. etcd allows only its single watches.
func (a *attempt) standing() reopen.Standing {
	if a.hasResponded {
		return reopen.Answered
	}
	return reopen.Unanswered
}

func (a *attempt) isInUse() bool { return !a.stopped }

// update calls change under the lock of the stream, unless the attempt has been stopped.
func (a *attempt) update(change func()) {
	a.owner.update(func() {
		if a.isInUse() {
			change()
		}
	})
}

// stop ends the attempt's goroutines, but leaves it in the session.
func (a *attempt) stop() {
	a.stopped = true
	a.cancel()
	if a.ticker != nil {
		a.ticker.Stop()
	}
	if a.versionTimer != nil {
		a.versionTimer.Stop()
	}
	a.owner.hasRoom.Broadcast()
}

// Close implements handover.Attempt. It also removes the attempt from the session.
func (a *attempt) Close() {
	a.stop()
	a.state.Close()
}

func (a *attempt) open(config send.StreamConfig) (*send.Stream, error) {
	config.Method, config.Mover, config.Events = pb.Watch_Watch_FullMethodName, a, a.owner.planner.Events
	return send.OpenStream(a.ctx, config)
}

// run is the goroutine of a replacement. After the pause, it opens the gRPC stream and serves it.
func (a *attempt) run(pause time.Duration, config send.StreamConfig) {
	send.Sleep(a.ctx, pause)
	opened, err := a.open(config)
	if err != nil {
		a.update(func() { a.owner.onEnd(a, err) })
		return
	}
	// A retry by gRPC would repeat our create requests on a later connection, without the rewind that an outage calls for.
	opened.DisableRetries()
	a.serve(opened)
}

// serve starts the ticker, and passes the responses of the gRPC stream to the session until that stream ends.
func (a *attempt) serve(opened *send.Stream) {
	a.update(func() {
		a.stream, a.opened, a.owner.latestOpen = opened, time.Now(), opened
		a.owner.rewindAfterOutage(a.opened) // The create requests have not been made yet.
		// The first tick comes at a random time, so that streams which were opened together do not tick together. A progress
		// reply on one of them can then save the others their requests.
		first := a.state.Tick(a.opened, 0)
		a.ticker = time.AfterFunc(first-rand.N(first/2), func() { a.update(a.tick) })
	})
	err := a.receive(opened)
	a.update(func() { a.owner.onEnd(a, err) })
}

// receive reads responses until the gRPC stream fails, and returns the error. Before it delivers the first one, it makes
// sure that the member has the history that the watches have seen.
func (a *attempt) receive(opened *send.Stream) error {
	for verified := false; ; {
		r := &pb.WatchResponse{}
		if err := opened.RecvMsg(r); err != nil {
			return err
		}
		if !verified && r.GetHeader().GetClusterId() != 0 { // grpc-proxy creates some headers itself, without a cluster ID.
			verified = a.verifyHistory(opened, r)
		}
		a.owner.client.beforeResponse(a, opened, r)
		continues, backlogged := a.deliver(opened, r)
		if !continues {
			return errOtherHistory
		}
		if backlogged {
			a.update(a.awaitRoom)
		}
	}
}

// awaitRoom waits, with the lock released, until the client has read enough of its backlog. gRPC's flow control holds the
// member back meanwhile.
func (a *attempt) awaitRoom() {
	for a.isInUse() && a.owner.isBacklogged() {
		a.owner.hasRoom.Wait()
	}
}

// deliver passes a response to the session. continues is false if the response is from another cluster, and backlogged is
// true if the client has to read before another one is received.
func (a *attempt) deliver(opened *send.Stream, r *pb.WatchResponse) (continues, backlogged bool) {
	a.update(func() {
		a.hasResponded = true
		a.owner.lastResponse = time.Now()
		if r.GetCreated() {
			a.state.DoubtStart(r, revisionBeforeOutage(opened, a.owner.lastResponse))
		}
		switch {
		case r.GetCreated() && r.GetCanceled(): // The member has rejected a create request.
			continues = a.onRejection(r)
		case r.GetCreated() && !a.plan.IsAccepted(): // It has created the first watch on this attempt.
			a.plan.NoteAccepted()
			a.owner.hasBroken = false
			a.startVersionCheck(opened, r.GetHeader().GetMemberId())
			fallthrough
		default:
			continues = a.state.OnResponse(r)
			if wait, retries := a.state.RetryInterval(r); retries {
				a.ticker.Reset(wait)
			}
		}
		backlogged = a.owner.isBacklogged()
	})
	return continues, backlogged
}

// tick does the attempt's periodic work: it has the session request progress.
func (a *attempt) tick() {
	now := time.Now()
	memberRevision := a.stream.MemberRevision(now)
	if memberRevision != 0 { // This reply to another stream can save ours its own.
		a.owner.lastResponse = schedule.Later(a.owner.lastResponse, now.Add(-send.ProgressLifetime))
	}
	a.ticker.Reset(a.state.Tick(now, memberRevision))
	if a.state.Complete() {
		a.revisionsLearnedSince = a.opened
	}
	a.owner.noteHeldWatches()
}

// startIO starts a goroutine for the requests and one for each kind of read that the session has queued, unless they are
// running. The receiver may be nil.
func (a *attempt) startIO() {
	if a == nil || a.stream == nil {
		return
	}
	opened := a.stream
	if !a.sending && a.state.HasRequests() {
		a.sending = true
		a.owner.running.Go(func() { a.sendRequests(opened) })
	}
	if !a.reading && a.state.HasKeyReads() {
		a.reading = true
		reads := a.state.TakeKeyReads()
		a.owner.running.Go(func() { a.readKeys(opened, reads) })
	}
	if !a.verifyingStarts && a.state.HasStartRead() {
		a.verifyingStarts = true
		read := a.state.TakeStartRead()
		a.owner.running.Go(func() { a.verifyStarts(opened, read) })
	}
}

// sendRequests sends the queued requests until there are none. Sending has its own goroutine, so that flow control never
// blocks the one that receives.
func (a *attempt) sendRequests(opened *send.Stream) {
	stack.Grow()
	for {
		var requests []*pb.WatchRequest
		a.update(func() {
			requests = a.state.TakeRequests()
			a.sending = len(requests) > 0
			a.owner.hasRoom.Broadcast()
		})
		if len(requests) == 0 {
			return
		}
		for _, request := range requests {
			if opened.SendMsg(request) != nil {
				return // The stream has ended, and receive returns the cause.
			}
		}
	}
}
