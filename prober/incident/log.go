package incident

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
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
	id     atomic.Pointer[string] // That of the current incident, or nil.

	// These keep the lock out of the path of a healthy client's calls. quorumShown is the time from created until the
	// beginning of the latest success that has needed a quorum.
	needsSuccesses atomic.Bool
	created        time.Time
	quorumShown    atomic.Int64

	mu       sync.Mutex // Guards the following fields.
	tracker  *tracker
	timer    *time.Timer // It fires at wakeAt. It is nil before the first incident.
	wakeAt   time.Time
	inOutage bool // The counter of the time without a quorum includes this log.
}

// NewLog returns a log that has to be closed. A nil logger means [slog.Default]. To wait for the last lines, give it a
// logger from [NonBlocking], and flush that.
func NewLog(logger *slog.Logger) *Log {
	l := &Log{tracker: newTracker(), created: time.Now()}
	queued, _ := NonBlocking(logger)
	l.logger = slog.New(taggingHandler{queued.Handler(), &l.id})
	return l
}

// Logger returns a logger for further lines about the cluster. It never blocks, and adds the attribute "incident" while
// there is one. It is nil for a nil Log.
func (l *Log) Logger() *slog.Logger {
	if l == nil {
		return nil
	}
	return l.logger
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
	l.update(func(now time.Time) []line {
		if shown := time.Duration(l.quorumShown.Load()); shown > 0 {
			l.tracker.faults.quorum.noteShown(l.created.Add(shown))
		}
		return l.tracker.observe(now, v)
	})
}

// NoteSuccess takes in a call or check that has just succeeded. That tells slow members from an outage, and shows when
// losses have ended. It takes no lock while all is well.
func (l *Log) NoteSuccess(s Success) {
	if l == nil {
		return
	}
	if s.NeededQuorum {
		l.quorumShown.Store(int64(time.Since(l.created) - s.Took))
	}
	if l.needsSuccesses.Load() || s.ShowsLatency && s.Took >= minSlowAnswer {
		l.update(func(now time.Time) []line { return l.tracker.noteSuccess(now, s) })
	}
}

// Note counts an event, and adds it to the current incident. It also logs the event at the debug level, with the given
// attributes before its own.
func (l *Log) Note(e Event, attrs ...slog.Attr) {
	Count(e)
	if e.Action != "" && l.LogsDebug() {
		l.Debug(string(e.Kind)+" "+string(e.Action), append(attrs, e.attrs()...)...)
	}
	l.update(func(now time.Time) []line { return l.tracker.note(now, e) })
}

// SeesSlowness reports whether the log has said that the members answer slowly, and that still holds.
func (l *Log) SeesSlowness() bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tracker.faults.quorum.slowness.lasts(time.Now())
}

// LogsDebug reports whether [Log.Debug] has an effect.
func (l *Log) LogsDebug() bool {
	return l != nil && !l.closed.Load() && l.logger.Enabled(context.Background(), slog.LevelDebug)
}

// Debug logs a decision that is not counted.
func (l *Log) Debug(message string, attrs ...slog.Attr) {
	if l.LogsDebug() {
		l.logger.LogAttrs(context.Background(), slog.LevelDebug, prefix+message, attrs...)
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
	lines := change(now)
	l.updateID()
	var due time.Time
	if !l.closed.Load() {
		lines = append(lines, l.tracker.advance(now)...)
		due, _ = l.tracker.nextSummary(now)
	}
	l.write(lines)
	l.updateID()
	l.countOutages(now)
	l.needsSuccesses.Store(l.tracker.needsSuccesses(now))
	l.wake(due)
}

// updateID gives a new incident its ID. That is random, because the logs of many processes end up in one place.
func (l *Log) updateID() {
	if !l.tracker.window.isIncident {
		l.id.Store(nil)
	} else if l.id.Load() == nil {
		l.id.Store(new(fmt.Sprintf("%012x", rand.Uint64N(1<<48))))
	}
}

// wake has the tracker advanced at the given time, or never if that is zero.
func (l *Log) wake(at time.Time) {
	if at.Equal(l.wakeAt) {
		return
	}
	l.wakeAt = at
	if l.timer != nil {
		l.timer.Stop()
	}
	if !at.IsZero() {
		l.timer = time.AfterFunc(time.Until(at), func() { l.update(func(time.Time) []line { return nil }) })
	}
}

// countOutages keeps the metric running during an outage, and adds those that were recognized only after their end.
func (l *Log) countOutages(now time.Time) {
	for _, ended := range l.tracker.uncounted {
		outages.begin(ended.began)
		outages.end(ended.ended)
	}
	l.tracker.uncounted = nil
	quorum := &l.tracker.faults.quorum
	inOutage := !l.closed.Load() && quorum.isInOutage()
	if inOutage && !l.inOutage {
		outages.begin(quorum.lapse.gap.began)
	} else if !inOutage && l.inOutage {
		outages.end(now)
	}
	l.inOutage = inOutage
}

func (l *Log) write(lines []line) {
	for _, each := range lines {
		attrs := append(each.attrs, slog.String("event", string(each.event)))
		l.logger.LogAttrs(context.Background(), each.level, prefix+each.message, attrs...)
	}
}
