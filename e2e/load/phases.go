package load

import (
	"bufio"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
)

// phase is a part of an application's life after its workload. A child process reads it from its standard input.
type phase string

const (
	standingBy phase = "stand by"
	checking   phase = "check recovery"
)

// workloadEnded is the record by which an application confirms that it stands by. [App] does not keep it.
const workloadEnded What = "workload ended"

// stopTimeout is how long an application gets to end its workload, or to exit.
const stopTimeout = callTimeout + 10*time.Second

// phases has a context for each part of an application's life, which ends with that part. They all end with open.
type phases struct {
	working, unchecked, open  context.Context
	standBy, check, closeDown context.CancelFunc
}

func newPhases(life context.Context) (p phases) {
	p.open, p.closeDown = context.WithCancel(life)
	p.unchecked, p.check = context.WithCancel(p.open)
	p.working, p.standBy = context.WithCancel(p.unchecked)
	return p
}

func (p phases) enter(next phase) {
	switch next {
	case standingBy:
		p.standBy()
	case checking:
		p.check()
	}
}

// follow enters the phase on each line, and closes the application at the end of the input.
func (p phases) follow(input io.Reader) {
	for lines := bufio.NewScanner(input); lines.Scan(); {
		p.enter(phase(lines.Text()))
	}
	p.closeDown()
}

// EndWorkload ends the recorded workload as [App.Stop] would, but the application keeps its clients and watches for
// [App.CheckRecovery]. Until then it holds a session and makes a few calls, which are not recorded. The clients of
// [Others] cannot do that, and are stopped.
func (a *App) EndWorkload() error {
	if a.enter == nil {
		_, err := a.Stop()
		return err
	}
	a.enter(standingBy)
	select {
	case <-a.standsBy:
		return nil
	case <-a.Done:
		return errors.New("the application ended early; its log: " + a.Log)
	case <-time.After(stopTimeout):
		return errors.New("the application did not end its workload; its log: " + a.Log)
	}
}

// CheckRecovery follows [App.EndWorkload], and is meant for package scenario, which first writes to the watched keys.
// The application waits for each watch to deliver that write or to end, and tries calls, a new session and locks on each
// of its clients until they succeed. CheckRecovery returns when all have passed or ctx is done, with the results for
// [Play.Recovery]. The clients of [Others] have none.
func (a *App) CheckRecovery(ctx context.Context) []Record {
	if a.enter == nil {
		return nil
	}
	a.enter(checking)
	for {
		select {
		case <-ctx.Done():
			return a.recoveryResults()
		case <-time.After(pace):
		}
		results := a.recoveryResults()
		if len(results) > 0 && !slices.ContainsFunc(results, func(r Record) bool { return r.Err != "" }) {
			return results
		}
	}
}

// recoveryResults returns the latest record of each check.
func (a *App) recoveryResults() (results []Record) {
	a.mu.Lock()
	defer a.mu.Unlock()
	type subject struct{ worker, check string }
	seen := map[subject]bool{}
	for _, r := range slices.Backward(a.checks) {
		if s := (subject{r.Worker, r.Key}); !seen[s] {
			seen[s], results = true, append(results, r)
		}
	}
	slices.Reverse(results)
	return results
}

// file keeps the records of the later phases apart from those of the workload. It is called with a.mu held.
func (a *App) file(r Record) {
	switch r.What {
	case workloadEnded:
		close(a.standsBy)
	case recovery.Checked:
		a.checks = append(a.checks, r)
	default:
		a.records = append(a.records, r)
	}
}
