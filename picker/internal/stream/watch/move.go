package watch

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

const (
	// maxEjectedStay is how long a stream stays on an ejected member for the sake of a watch that no other
	// member can serve. The official client would wait for ever, but the application has to learn of the
	// loss at some point. The other watches are served by the replacement meanwhile.
	maxEjectedStay = 30 * time.Second
	// maxStayForToken replaces it if the client of the gateway may save its watches by logging in again. It
	// outlasts the stalls that clients which cannot do that should survive.
	maxStayForToken = 10 * time.Second
	// An optional replacement gets optionalLifetime to catch up, and the next one waits for optionalInterval.
	// Together with maxHarmlessReplay, that keeps suspicions from adding to an overload.
	optionalLifetime, optionalInterval = 5 * time.Second, 15 * time.Second
	// maxHarmlessReplay is how many revisions an optional replacement may make its member scan.
	maxOptionalReplay = 10_000
)

// purpose is why a replacement was opened.
type purpose int

const (
	forAdvice purpose = iota // The policy has asked for it, or the stream has broken.
	forStall                 // The member passes its checks, but does not answer on this stream.
	forToken
)

// clientLogin says whether the client of the gateway would log in and resume its watches if its stream ended.
type clientLogin int

const (
	loginUnlikely clientLogin = iota
	loginPossible
	loginCertain
)

// move is what to do about the replacement of a stream.
type action int

const (
	wait         action = iota
	open                // Open one, in place of any that there is.
	openOptional        // Open one if that is cheap.
	promote             // End the current stream.
	drop
)

// standing is what the rules know about one gRPC stream.
type attemptStatus struct {
	advice      inflight.Advice
	adviceSince time.Time // When the advice last changed.
	began       time.Time
	purpose     purpose
	open        bool
	complete    bool // It is open, carries all watches and has caught up.
	stalled     bool

	backlogged  bool        // The client does not read what it has been sent.
	clientLogin clientLogin // It is set once the token is refused everywhere.
}

func (s attemptStatus) mustMove() bool { return s.advice >= inflight.Leave }

func (s attemptStatus) mayMove() bool { return s.advice != inflight.Stay || s.stalled }

// patience is how long the predecessor of an incomplete replacement may stay on an ejected member.
func (s attemptStatus) ejectedStayLimit() time.Duration {
	return [...]time.Duration{loginUnlikely: maxEjectedStay, loginPossible: maxStayForToken, loginCertain: 0}[s.clientLogin]
}

// optionalMoves says when optional replacements were last considered. Spreading is kept apart, so that it
// does not delay the next failover.
type optionalMoves struct{ spreading, suspicion time.Time }

func (o *optionalMoves) latest(current attemptStatus) *time.Time {
	if current.advice == inflight.Spread {
		return &o.spreading
	}
	return &o.suspicion
}

// planWithout decides while there is no replacement.
func planWithoutReplacement(now time.Time, current attemptStatus, optional optionalMoves) action {
	switch {
	case current.backlogged:
		return wait // etcd would send the backlog again, and the client would be no further.
	case current.mustMove():
		return open
	case current.mayMove() && now.Sub(*optional.latest(current)) >= optionalInterval:
		return openOptional
	}
	return wait
}

// planWith decides the race between a stream and its replacement.
func planWithReplacement(now time.Time, current, next attemptStatus) action {
	stillUseful := (current.mayMove() || next.purpose == forToken) && now.Sub(next.began) < optionalLifetime
	needed := current.mustMove() || !current.complete
	// Without a member that is known to work, such a replacement never opens.
	awaitsMember := next.purpose == forStall && !next.open
	switch {
	case next.mustMove() && needed, awaitsMember && current.mustMove():
		return open
	case next.mustMove(), awaitsMember && !current.mayMove():
		return drop
	case next.complete, current.advice == inflight.Ejected && now.Sub(current.adviceSince) >= next.ejectedStayLimit():
		return promote
	case needed || stillUseful:
		return wait
	}
	return drop
}
