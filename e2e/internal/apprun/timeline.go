package apprun

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"log"
	"slices"
	"sync"
	"time"
)

// source says where a line of the timeline comes from.
type source string

const (
	fromHarness   source = "====="
	fromStdout    source = "out"
	fromStderr    source = "err"
	fromCheck     source = "check"
	fromInvariant source = "invariant"
)

// entry is one line of the timeline.
type entry struct {
	At     time.Duration
	Source source
	Text   string
}

// IsOutput reports whether the application wrote the line.
func (e entry) IsOutput() bool { return e.Source == fromStdout || e.Source == fromStderr }

// The report keeps only the end of the application's output, so that a browser can still open it.
const (
	maxKeptLines = 10_000
	maxKeptBytes = 4 << 20
)

// timeline prints the application's output and the scenario's events as they happen, with the time since the
// start, and keeps them for the report.
type timeline struct {
	start time.Time
	out   *log.Logger // keeps concurrent lines apart

	mu             sync.Mutex // guards the fields below
	events, output []entry
	outputBytes    int
	omitted        int // lines dropped from the beginning of output
}

func newTimeline(out io.Writer) *timeline {
	return &timeline{start: time.Now(), out: log.New(out, "", 0)}
}

func (t *timeline) print(from source, text string) {
	e := entry{time.Since(t.start), from, text}
	t.out.Printf("%6.2f s  %-5s  %s", e.At.Seconds(), from, text)
	t.keep(e)
}

func (t *timeline) keep(e entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !e.IsOutput() {
		t.events = append(t.events, e)
		return
	}
	t.output = append(t.output, e)
	t.outputBytes += len(e.Text)
	for len(t.output) > maxKeptLines || t.outputBytes > maxKeptBytes {
		t.outputBytes -= len(t.output[0].Text)
		t.output = t.output[1:]
		t.omitted++
	}
}

// entries returns the kept lines in order, and the number of the others.
func (t *timeline) entries() (all []entry, omitted int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all = slices.Concat(t.events, t.output)
	slices.SortStableFunc(all, func(a, b entry) int { return cmp.Compare(a.At, b.At) })
	return all, t.omitted
}

func (t *timeline) eventf(format string, args ...any) {
	t.print(fromHarness, fmt.Sprintf(format, args...))
}

func (t *timeline) writer(from source) *lineWriter {
	return &lineWriter{emit: func(line string) { t.print(from, line) }}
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
