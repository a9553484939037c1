package incident

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// maxQueuedDebug holds the debug lines of a failover with thousands of streams. maxQueued leaves room behind them for
	// the lines of the default log.
	maxQueuedDebug = 32_000
	maxQueued      = maxQueuedDebug + 1000
	// flushTimeout is how long a blocked handler can delay the closing of a client, for each of its few loggers.
	flushTimeout = 200 * time.Millisecond
)

// NonBlocking returns a logger that queues its lines for the given one, so that a slow handler or a full pipe delays
// nothing. If the queue is full, it drops lines, and later logs how many. flush waits until the queue is empty, but for at
// most 200 ms.
//
// A nil logger means whichever is [slog.Default] at the time of each line. A logger from NonBlocking is returned as it is.
func NonBlocking(logger *slog.Logger) (_ *slog.Logger, flush func()) {
	h := queuedHandler{queue: &queue{}}
	if logger != nil {
		if queued, isQueued := logger.Handler().(queuedHandler); isQueued {
			return logger, queued.queue.flush
		}
		h.next = logger.Handler()
	}
	return slog.New(h), h.queue.flush
}

// queuedHandler is the slog.Handler of [NonBlocking].
type queuedHandler struct {
	next  slog.Handler // Nil stands for that of the default logger.
	queue *queue
}

func (h queuedHandler) target() slog.Handler {
	if h.next == nil {
		return slog.Default().Handler()
	}
	return h.next
}

// Enabled implements slog.Handler.
func (h queuedHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.target().Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h queuedHandler) Handle(_ context.Context, r slog.Record) error {
	h.queue.add(entry{h.target(), r.Clone()})
	return nil
}

// WithAttrs implements slog.Handler.
func (h queuedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return queuedHandler{h.target().WithAttrs(attrs), h.queue}
}

// WithGroup implements slog.Handler.
func (h queuedHandler) WithGroup(name string) slog.Handler {
	return queuedHandler{h.target().WithGroup(name), h.queue}
}

type entry struct {
	handler slog.Handler
	record  slog.Record
}

// queue has a goroutine only while it has lines, so nobody has to stop it.
type queue struct {
	mu      sync.Mutex
	entries []entry
	dropped int
	drained chan struct{} // The goroutine closes it when it ends. It is nil while there is none.
	// isStuck is set when a flush has timed out, until the handler returns. Further flushes do not wait meanwhile.
	isStuck bool
}

func (q *queue) add(e entry) {
	limit := maxQueued
	if e.record.Level < slog.LevelInfo {
		limit = maxQueuedDebug
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.entries) >= limit {
		q.dropped++
		return
	}
	if q.entries = append(q.entries, e); q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
}

func (q *queue) drain() {
	for e, exists := q.take(); exists; e, exists = q.take() {
		_ = e.handler.Handle(context.Background(), e.record) // Package slog ignores this error too.
	}
}

// take returns the next line. After the last one, it reports those that were dropped, and then ends the goroutine.
func (q *queue) take() (_ entry, exists bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.isStuck = false
	if len(q.entries) == 0 {
		close(q.drained)
		q.entries, q.drained = nil, nil
		return entry{}, false
	}
	next := q.entries[0]
	q.entries[0], q.entries = entry{}, q.entries[1:]
	if len(q.entries) == 0 && q.dropped > 0 {
		notice := slog.NewRecord(time.Now(), slog.LevelWarn, prefix+"log lines were dropped, because the log was not written fast enough", 0)
		notice.AddAttrs(slog.Int("dropped", q.dropped), slog.String("event", "lines_dropped"))
		q.entries, q.dropped = append(q.entries, entry{next.handler, notice}), 0
	}
	return next, true
}

func (q *queue) flush() {
	q.mu.Lock()
	drained, isStuck := q.drained, q.isStuck
	q.mu.Unlock()
	if drained == nil || isStuck {
		return
	}
	select {
	case <-drained:
	case <-time.After(flushTimeout):
		q.mu.Lock()
		defer q.mu.Unlock()
		q.isStuck = q.drained != nil
	}
}
