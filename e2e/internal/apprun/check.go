package apprun

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const pollInterval = 100 * time.Millisecond

// checker polls the command of --check or --invariant, and reports each change of its message on the timeline.
type checker struct {
	source   source // also the name of the flag
	launcher launcher
	command  string
	timeout  time.Duration
	timeline *timeline

	cancel       context.CancelFunc
	finishing    atomic.Bool   // no further check is started
	passed, done chan struct{} // closed at the first pass, and when polling has ended
	results      []checkResult // may be read once done is closed
}

type checkResult struct {
	start, end time.Time
	passed     bool
	message    string // the last line of output, preceded by the reason if the check failed
}

func (r checkResult) String() string {
	switch {
	case !r.passed:
		return "fails: " + r.message
	case r.message != "":
		return "passes: " + r.message
	}
	return "passes"
}

// firstViolation returns the first failure after a pass, or nil. Until the first pass the application is starting.
func firstViolation(results []checkResult) *checkResult {
	for i := 1; i < len(results); i++ {
		if results[i-1].passed && !results[i].passed {
			return &results[i]
		}
	}
	return nil
}

func endsWithFailure(results []checkResult) bool {
	return len(results) > 0 && !results[len(results)-1].passed
}

func (c *checker) start(ctx context.Context) {
	c.passed, c.done = make(chan struct{}), make(chan struct{})
	ctx, c.cancel = context.WithCancel(ctx)
	go c.poll(ctx)
}

// stop discards the check in flight.
func (c *checker) stop() {
	c.cancel()
	<-c.done
}

// finish waits for the check in flight, which may be the only one to show that the application hangs.
func (c *checker) finish() {
	c.finishing.Store(true)
	<-c.done
}

func (c *checker) awaitPass(ctx context.Context, timeout time.Duration) error {
	select {
	case <-c.passed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(timeout):
		return fmt.Errorf("--%s did not pass within %v on a healthy cluster: correct it, or raise --start-timeout or --check-timeout", c.source, timeout)
	}
}

func (c *checker) poll(ctx context.Context) {
	defer close(c.done)
	announcePass := sync.OnceFunc(func() { close(c.passed) })
	var shown string
	for clock.Sleep(ctx, pollInterval) && !c.finishing.Load() {
		result := c.runOnce(ctx)
		if ctx.Err() != nil {
			return
		}
		c.results = append(c.results, result)
		if text := result.String(); text != shown {
			c.timeline.print(c.source, text)
			shown = text
		}
		if result.passed {
			announcePass()
		}
	}
}

func (c *checker) runOnce(ctx context.Context) checkResult {
	start := time.Now()
	message, err := c.runCommand(ctx)
	if err != nil {
		message = strings.TrimSuffix(fmt.Sprintf("%v: %s", err, message), ": ")
	}
	return checkResult{start, time.Now(), err == nil, message}
}

// runCommand returns the beginning of the last line of output that is not blank.
func (c *checker) runCommand(ctx context.Context) (lastLine string, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	output := &lineWriter{emit: func(line string) {
		if line = strings.TrimSpace(line); line != "" {
			lastLine = fmt.Sprintf("%.200s", line)
		}
	}}
	p, err := c.launcher.start([]string{"sh", "-c", c.command}, output, output)
	if err != nil {
		return "", err
	}
	select {
	case <-ctx.Done():
		err = fmt.Errorf("timed out after %v", c.timeout)
	case <-p.alive.Done():
		err = p.err
	}
	p.stop(0)
	output.flush()
	return lastLine, err
}
