package apprun

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"time"
)

// timeline prints the application's output and the scenario's events as they happen, with the time since the start.
type timeline struct {
	start time.Time
	out   *log.Logger // keeps concurrent lines apart
}

func newTimeline(out io.Writer) *timeline { return &timeline{time.Now(), log.New(out, "", 0)} }

func (t *timeline) print(source, text string) {
	t.out.Printf("%6.2f s  %-5s  %s", time.Since(t.start).Seconds(), source, text)
}

func (t *timeline) eventf(format string, args ...any) { t.print("=====", fmt.Sprintf(format, args...)) }

func (t *timeline) writer(source string) *lineWriter {
	return &lineWriter{emit: func(line string) { t.print(source, line) }}
}

// maxLine bounds the memory for output without line breaks. Longer lines are split.
const maxLine = 64 << 10

// lineWriter splits a stream into lines.
type lineWriter struct {
	emit    func(line string)
	pending []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for piece := range bytes.Lines(p) {
		w.pending = append(w.pending, piece...)
		if bytes.HasSuffix(piece, []byte("\n")) || len(w.pending) >= maxLine {
			w.flush()
		}
	}
	return len(p), nil
}

func (w *lineWriter) flush() {
	if len(w.pending) > 0 {
		w.emit(string(bytes.TrimRight(w.pending, "\r\n")))
		w.pending = w.pending[:0]
	}
}
