package incident

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// prefix begins the messages of the library, which go to the application's log.
const prefix = "quorumwise: "

// Log writes the lines about the incidents of one cluster. The clients that share a prober share its Log, and so get one
// summary between them. It is safe for concurrent use, and never waits for the log handler.
//
// A nil Log counts its events in [Metrics], and writes nothing.
type Log struct {
	logger *slog.Logger
	closed atomic.Bool

	mu       sync.Mutex // Guards the following fields.
	tracker  *tracker
	timer    *time.Timer // It fires at wakeAt. It is nil before the first incident.
	wakeAt   time.Time
	inOutage bool // The counter of the time without a quorum includes this log.
}

// NewLog returns a log that has to be closed. A nil logger means [slog.Default]. To wait for the last lines, give it a
// logger from [NonBlocking], and flush that.
func NewLog(logger *slog.Logger) *Log {
	l := &Log{tracker: newTracker()}
	l.logger, _ = NonBlocking(logger)
	return l
}

// FollowCalls declares that the log is told of every call and stream that fails. Without that, a summary does not claim to
// know what was lost.
func (l *Log) FollowCalls() {
	l.update(func(time.Time) []line {
		l.tracker.seesCalls = true
		return nil
	})
}

// Observe takes in the state of the cluster. Call it after each round of checks.
func (l *Log) Observe(v View) {
	l.update(func(now time.Time) []line { return l.tracker.observe(now, v) })
}

// Note counts an event, and adds it to the current incident. It also logs the event at the debug level, with the given
// attributes before its own.
func (l *Log) Note(e Event, attrs ...slog.Attr) {
	count(e)
	if e.Action != "" && l.LogsDebug() {
		l.Debug(string(e.Kind)+" "+string(e.Action), append(attrs, e.attrs()...)...)
	}
	l.update(func(now time.Time) []line { return l.tracker.note(now, e) })
}

// LogsDebug reports whether [Log.Debug] has an effect.
func (l *Log) LogsDebug() bool {
	return l != nil && !l.closed.Load() && l.logger.Enabled(context.Background(), slog.LevelDebug)
}

// Debug logs a decision that is not counted.
func (l *Log) Debug(message string, attrs ...slog.Attr) {
	if l.LogsDebug() {
		l.write(line{slog.LevelDebug, message, attrs})
	}
}

// Close writes the summary of an incident that is under way. Later events are only counted.
func (l *Log) Close() {
	l.update(func(now time.Time) []line {
		l.closed.Store(true)
		return l.tracker.finish(now)
	})
}

// update changes the tracker, and writes the lines that follow. It does so under the lock, which keeps their order. That is
// safe, because the logger only queues them.
func (l *Log) update(change func(now time.Time) []line) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed.Load() {
		return
	}
	now := time.Now()
	l.write(change(now)...)
	l.countOutage(now)
	var due time.Time
	if !l.closed.Load() {
		l.write(l.tracker.advance(now)...)
		due, _ = l.tracker.nextSummary(now)
	}
	l.wake(due)
}

// wake has the tracker advanced at the given time, or never if that is zero.
func (l *Log) wake(at time.Time) {
	if at.Equal(l.wakeAt) {
		return
	}
	if l.wakeAt = at; l.timer != nil {
		l.timer.Stop()
	}
	if !at.IsZero() {
		l.timer = time.AfterFunc(time.Until(at), func() { l.update(func(time.Time) []line { return nil }) })
	}
}

func (l *Log) countOutage(now time.Time) {
	switch inOutage := !l.closed.Load() && l.tracker.faults.isInLongOutage(); {
	case inOutage && !l.inOutage:
		outages.begin(l.tracker.faults.outage.lost)
	case !inOutage && l.inOutage:
		outages.end(now)
	default:
		return
	}
	l.inOutage = !l.inOutage
}

func (l *Log) write(lines ...line) {
	for _, each := range lines {
		l.logger.LogAttrs(context.Background(), each.level, prefix+each.message, each.attrs...)
	}
}
