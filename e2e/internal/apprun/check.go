package apprun

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const pollInterval = 100 * time.Millisecond

// checker polls the user's check command and reports each change on the timeline.
type checker struct {
	launcher launcher
	command  string
	timeout  time.Duration
	timeline *timeline

	cancel       context.CancelFunc
	passed, done chan struct{} // closed at the first pass, and when polling has ended
	results      []checkResult // may be read once done is closed
}

type checkResult struct {
	start, end time.Time
	passed     bool
}

func startChecker(ctx context.Context, l launcher, command string, timeout time.Duration, t *timeline) *checker {
	c := &checker{launcher: l, command: command, timeout: timeout, timeline: t, passed: make(chan struct{}), done: make(chan struct{})}
	ctx, c.cancel = context.WithCancel(ctx)
	go c.poll(ctx)
	return c
}

func (c *checker) stop() {
	c.cancel()
	<-c.done
}

func (c *checker) awaitPass(ctx context.Context, timeout time.Duration) error {
	select {
	case <-c.passed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(timeout):
		return fmt.Errorf("--check did not pass within %v on a healthy cluster: correct it, or raise --start-timeout or --check-timeout", timeout)
	}
}

func (c *checker) poll(ctx context.Context) {
	defer close(c.done)
	announcePass := sync.OnceFunc(func() { close(c.passed) })
	for clock.Sleep(ctx, pollInterval) {
		start := time.Now()
		err := c.runOnce(ctx)
		if ctx.Err() != nil {
			return
		}
		result := checkResult{start, time.Now(), err == nil}
		changed := len(c.results) == 0 || c.results[len(c.results)-1].passed != result.passed
		c.results = append(c.results, result)
		if changed && result.passed {
			c.timeline.print("check", "passes")
			announcePass()
		} else if changed {
			c.timeline.print("check", "fails: "+err.Error())
		}
	}
}

func (c *checker) runOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var lastLine string
	output := &lineWriter{emit: func(line string) { lastLine = line }}
	p, err := c.launcher.start([]string{"sh", "-c", c.command}, output, output)
	if err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		err = fmt.Errorf("timed out after %v", c.timeout)
	case <-p.alive.Done():
		err = p.err
	}
	p.stop(0)
	if output.flush(); err != nil && lastLine != "" {
		return fmt.Errorf("%w: %.200s", err, lastLine)
	}
	return err
}
