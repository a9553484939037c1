package inflight

import (
	"cmp"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

const (
	// These bound the time after which a call is late. The upper one is the time between two rounds of checks.
	minPatience, maxPatience = 20 * time.Millisecond, 250 * time.Millisecond
	// lateFor is how long a connection counts as late afterwards. That has the members checked once.
	lateFor = 200 * time.Millisecond
)

// lateness finds out when a connection has unary calls in flight and answers none. While it answers some, its member
// works, however long the others take. It has one timer, so that a call needs none.
//
// The calls are late after twice their usual latency plus its variation, within minPatience and maxPatience. The connection
// then counts as late for lateFor, as it does when a call fails as unavailable or times out. Package route has all members
// checked meanwhile.
type lateness struct {
	awaited   [rpc.Kinds]int           // How many calls are in flight.
	usual     [rpc.Kinds]time.Duration // Their smoothed latency.
	deviation [rpc.Kinds]time.Duration // Its mean deviation.
	since     time.Time                // When the first of them began, or the latest answer arrived.
	timer     *time.Timer              // Nil before the first call.
	ticking   bool
	// unanswered is like since, but outlasts the calls that their callers give up. It is zero if no answer is missing.
	unanswered time.Time
}

// patience returns how long the calls in flight may go without an answer, or zero if there is none.
func (l *lateness) patience() (longest time.Duration) {
	for kind, calls := range l.awaited {
		if calls > 0 {
			longest = max(longest, l.patienceFor(rpc.Kind(kind)))
		}
	}
	return longest
}

// patienceFor adds four deviations, because latencies vary widely under load, when needless checks hurt most.
func (l *lateness) patienceFor(kind rpc.Kind) time.Duration {
	return min(max(2*l.usual[kind]+4*l.deviation[kind], minPatience), maxPatience)
}

// onAnswer limits each sample, so that one stall does not make the next failure harder to notice.
func (l *lateness) onAnswer(now time.Time, kind rpc.Kind, took time.Duration) {
	l.since = now
	l.unanswered = now
	if l.patience() == 0 {
		l.unanswered = time.Time{}
	}
	surprise := min(took, 2*l.patienceFor(kind)) - l.usual[kind]
	l.usual[kind] += surprise / 4
	l.deviation[kind] += (surprise.Abs() - l.deviation[kind]) / 8
}

// awaitLocked takes in that a call has begun.
func (m *Conn) awaitLocked(s *send) {
	l := &m.lateness
	if l.patience() == 0 {
		l.since = s.placed.Started
	}
	l.unanswered = cmp.Or(l.unanswered, s.placed.Started)
	l.awaited[s.call.Kind]++
	switch {
	case l.ticking:
	case l.timer == nil:
		l.timer = time.AfterFunc(l.patience(), m.checkLateness)
	default:
		l.timer.Reset(l.patience())
	}
	l.ticking = true
}

// noteEndLocked takes in the end of a call. One that has failed for lack of a leader, a connection or time says as much as
// a late one.
func (m *Conn) noteEndLocked(now time.Time, s *send, err error) {
	if !s.call.isAwaited() {
		return
	}
	m.lateness.awaited[s.call.Kind]--
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded:
		m.noteLateLocked(now)
	case codes.Canceled:
	default:
		m.lateness.onAnswer(now, s.call.Kind, now.Sub(s.placed.Started))
	}
}

// UnansweredSince returns since when no unary call has been answered. It reports false unless one is in flight.
func (m *Conn) UnansweredSince() (_ time.Time, isWaiting bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lateness.unanswered, m.lateness.patience() > 0
}

func (m *Conn) checkLateness() {
	m.mu.Lock()
	defer m.mu.Unlock()
	l, now := &m.lateness, time.Now()
	switch left := l.since.Add(l.patience()).Sub(now); {
	case l.patience() == 0:
		l.ticking = false
	case left > 0:
		l.timer.Reset(left)
	default:
		m.noteLateLocked(now)
		l.timer.Reset(l.patience())
	}
}

// stopLatenessTimer is for a connection that gets no further call.
func (m *Conn) stopLatenessTimer() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lateness.timer != nil {
		m.lateness.timer.Stop()
	}
}

func (m *Conn) noteLateLocked(now time.Time) {
	m.usage.note(now, Use{Late: true})
	m.announceLocked(Use{Late: true})
}
