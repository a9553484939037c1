package inflight

import (
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

// Evidence is what the responses on one connection say about the quorum of its member. The gate for writes in package route
// decides from it whether a write needs a check.
//
// Latency is normally that of the member's last write. A slower check since then counts instead, and so does a write that
// has timed out after waiting at the gate for a twentieth of its timeout. Otherwise writes that all miss their deadlines
// because of their checks would never turn the checks off. A check that has spanned a leader change does not count, nor
// does a write that has spanned an election.
type Evidence struct {
	Shown   time.Time     // When the member last answered a write, a check or a linearizable read of one key.
	Latency time.Duration // How long a write takes there. It is zero before the first write or check.
}

// Refusal is an answer to a check that shows no quorum.
type Refusal struct {
	At  time.Time // Zero if there was none.
	Err error
}

// Quorum holds the [Evidence] of a connection, and the state of the checks that its writes share. It is safe for
// concurrent use.
type Quorum struct {
	mu         sync.Mutex
	evidence   Evidence
	costlyCall time.Time // See OnCostlyCall.
	checks     [rpc.LeaderModes]sharedCheck
}

type sharedCheck struct {
	claimed time.Time // When the latest was sent. Zero once that has ended.
	refusal Refusal
}

// Evidence returns the current state.
func (q *Quorum) Evidence() Evidence {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.evidence
}

// OnRead records the answer to a linearizable read.
func (q *Quorum) OnRead(now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.evidence.Shown = now
}

// OnCostlyCall records the answer to a login or to a linearizable read of a range. That is no [Evidence], because the member
// can have worked on it for long since it had the quorum.
func (q *Quorum) OnCostlyCall(now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.costlyCall = now
}

// LastServed returns when the member last completed a call that needs a quorum.
func (q *Quorum) LastServed() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return schedule.Later(q.evidence.Shown, q.costlyCall)
}

// OnCheck records a check that has passed. Its latency counts, because the writes that wait for slow checks may all
// miss their deadlines, and so never show that checks have become expensive.
func (q *Quorum) OnCheck(now time.Time, took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.evidence = Evidence{Shown: now, Latency: max(q.evidence.Latency, took)}
}

// OnWrite records the answer to a write.
func (q *Quorum) OnWrite(now time.Time, took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.evidence = Evidence{Shown: now, Latency: took}
}

// OnUnansweredWrite records a write that was given up after the given time. Its latency was at least that, and the
// check before it may be what has used up its deadline.
func (q *Quorum) OnUnansweredWrite(waited time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.evidence.Latency = max(q.evidence.Latency, waited)
}

// Refusal returns the latest one.
func (q *Quorum) Refusal(mode rpc.LeaderMode) Refusal {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.checks[mode].refusal
}

// OnRefusal records the answer to a check that has failed.
func (q *Quorum) OnRefusal(mode rpc.LeaderMode, r Refusal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.checks[mode].refusal = r
}

// ClaimCheck reports whether the caller is to make a check, because none that was claimed within sharedFor is under
// way. It must then call [Quorum.ReleaseCheck] with the same time.
func (q *Quorum) ClaimCheck(now time.Time, mode rpc.LeaderMode, sharedFor time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	check := &q.checks[mode]
	if now.Sub(check.claimed) < sharedFor {
		return false
	}
	check.claimed = now
	return true
}

// ReleaseCheck ends a claim.
func (q *Quorum) ReleaseCheck(claimed time.Time, mode rpc.LeaderMode) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if check := &q.checks[mode]; check.claimed.Equal(claimed) {
		check.claimed = time.Time{}
	}
}
