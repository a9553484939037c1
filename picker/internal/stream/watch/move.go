package watch

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

const (
	// maxEjectedStay is how long a stream stays on an ejected member for the sake of a watch that no other member can serve,
	// such as one whose revision is compacted there. The replacement serves the other watches meanwhile. The official client
	// would wait forever, but the application has to learn of the loss at some point. If the token of a gateway's client is the
	// obstacle, reopen.Client.StayForToken applies instead.
	maxEjectedStay = 30 * time.Second
	// A replacement is *optional* if the current member is only suspect or silent, or if the stream is placed again to
	// spread the load. It is dropped unless it catches up within optionalLifetime, and the next one waits for
	// optionalInterval. An overloaded cluster makes members suspect, and these limits keep the replacements from adding to
	// the load.
	optionalLifetime, optionalInterval = 5 * time.Second, 15 * time.Second
	// maxOptionalReplay is the most revisions that a member may have to scan for an optional replacement.
	maxOptionalReplay = 10_000
)

// purpose is why a replacement was opened.
type purpose int

const (
	forAdvice purpose = iota // The policy has advised it, or the current gRPC stream has broken.
	forStall                 // The member passes its checks, but does not reply to a progress request on this stream.
	forToken                 // A member has rejected the token of an earlier attempt.
)

// action is what to do next about the replacement of a stream.
type action int

const (
	wait         action = iota // Do nothing.
	open                       // Open a replacement, in place of any that there is.
	openOptional               // Open a replacement if the member would not have to scan much history for it.
	promote                    // Continue on the replacement, and close the current attempt.
	drop                       // Close the replacement.
)

// attemptStatus is what the rules in this file know about one attempt. The rules are pure functions of it and of the time.
type attemptStatus struct {
	advice      inflight.Advice // The policy's latest advice about its member.
	adviceSince time.Time       // When that advice last changed.
	began       time.Time       // When it was decided to open the attempt.
	purpose     purpose
	open        bool // Its gRPC stream is open.
	complete    bool // It is open, carries all watches and has caught up with their history.
	stalled     bool // Its member has sent nothing for a whole tick (1 to 3 s) after a progress request.

	backlogged bool // The client has not read the responses that are queued for it.
	// ejectedStayLimit is how long the current attempt may stay on an ejected member while this one, its replacement, is
	// incomplete.
	ejectedStayLimit time.Duration
}

// mustMove reports whether the attempt's member is draining, ejected or removed, or its connection is being replaced.
func (s attemptStatus) mustMove() bool { return s.advice >= inflight.Leave }

// needsReplacement reports whether the stream cannot simply stay on this attempt when its replacement fails.
func (s attemptStatus) needsReplacement() bool { return s.mustMove() || !s.complete }

// mayMove reports whether there is a reason for at least an optional replacement.
func (s attemptStatus) mayMove() bool { return s.advice != inflight.Stay || s.stalled }

// optionalMoves holds when an optional replacement was last considered, for each of the two kinds of reason. They are kept
// apart so that spreading the load does not delay the next failover.
type optionalMoves struct{ spreading, suspicion time.Time }

// latest returns the field for the reason that the current attempt has.
func (o *optionalMoves) latest(current attemptStatus) *time.Time {
	if current.advice == inflight.Spread {
		return &o.spreading
	}
	return &o.suspicion
}

// planWithoutReplacement decides whether to open a replacement for a stream that has none. The stream gets one at once if
// it has to move ([attemptStatus.mustMove]), and an optional one at most every optionalInterval. It gets none while its
// client has a backlog of unread responses.
func planWithoutReplacement(now time.Time, current attemptStatus, optional optionalMoves) action {
	switch {
	case current.backlogged:
		return wait // A replacement would only make etcd send the backlog a second time.
	case current.mustMove():
		return open
	case current.mayMove() && now.Sub(*optional.latest(current)) >= optionalInterval:
		return openOptional
	}
	return wait
}

// planWithReplacement decides what becomes of next, the replacement of the current attempt. It is promoted when it is
// complete, or once the current member has been ejected for ejectedStayLimit. If its own member fails, another is opened.
// One that is not needed is dropped when its reason has ended, or after optionalLifetime. One that was opened to spread the
// load is also dropped if both attempts' members have become suspect since, because it would block a hedge to a healthy one.
func planWithReplacement(now time.Time, current, next attemptStatus) action {
	stillUseful := (current.mayMove() || next.purpose == forToken) && now.Sub(next.began) < optionalLifetime
	blocksHedge := next.advice == inflight.Hedge && next.purpose == forAdvice && next.began.Before(current.adviceSince)
	needed := current.needsReplacement()
	// A replacement for a stall waits until some member passes its checks, so it may never open.
	awaitsMember := next.purpose == forStall && !next.open
	switch {
	case next.mustMove() && needed, awaitsMember && current.mustMove():
		return open
	case next.mustMove(), awaitsMember && !current.mayMove():
		return drop
	case next.complete, current.advice == inflight.Ejected && now.Sub(current.adviceSince) >= next.ejectedStayLimit:
		return promote
	case needed, stillUseful && !blocksHedge:
		return wait
	}
	return drop
}
