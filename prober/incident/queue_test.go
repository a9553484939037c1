package incident

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// gatedWriter blocks until its channel is closed, like a pipe that nobody reads.
type gatedWriter struct {
	open chan struct{}
	text strings.Builder
}

func (w *gatedWriter) Write(line []byte) (int, error) {
	<-w.open
	return w.text.Write(line)
}

func TestBlockedHandlerLosesOnlyDebugLinesAndDelaysOnlyOneFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &gatedWriter{open: make(chan struct{})}
		logger, flush := NonBlocking(slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug})))
		began := time.Now()
		logger.With("a", 1).Info("first")
		synctest.Wait()
		for range maxQueuedDebug + 7 {
			logger.Debug("detail")
		}
		logger.Warn("last")
		flush()
		flush()
		if took := time.Since(began); took != flushTimeout {
			t.Errorf("logging and flushing took %v, want %v", took, flushTimeout)
		}

		close(w.open)
		synctest.Wait()
		lines := strings.Split(strings.TrimSpace(w.text.String()), "\n")
		first, last, notice := lines[0], lines[len(lines)-2], lines[len(lines)-1]
		if !strings.HasSuffix(first, "msg=first a=1") || !strings.HasSuffix(last, "msg=last") || !strings.HasSuffix(notice, "dropped=7 event=lines_dropped") {
			t.Errorf("the log begins with %q, and ends with %q and %q", first, last, notice)
		}
	})
}
