package main

import (
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/report"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// job is a scenario to run.
type job struct {
	scenario.Scenario
	advice string // follows the result, unless the first attempt passed or was skipped
}

// play plays the jobs, so many at the same time, and tells of each as it ends. Results are in
// the order of the jobs; an interrupt leaves out those that had not begun.
func play(ctx context.Context, jobs iter.Seq[job], o scenario.Options, parallel int, p *progress) (results []scenario.Result) {
	var begun []*scenario.Result
	places := make(chan struct{}, parallel-1)
	var playing sync.WaitGroup
	for j := range jobs {
		if ctx.Err() != nil {
			break
		}
		result := new(scenario.Result)
		begun = append(begun, result)
		playing.Go(func() {
			p.tell(j.Name+": "+j.About, "")
			*result = scenario.Run(ctx, j.Scenario, o)
			line := report.Line(*result)
			if first := result.Tries[0].Status; first != scenario.Passed && first != scenario.Skipped {
				line += j.advice
			}
			p.tell("", line)
			<-places
		})
		// The next job is taken only when it can begin, because a search checks its budget then.
		places <- struct{}{}
	}
	playing.Wait()
	for _, result := range begun {
		results = append(results, *result)
	}
	return results
}

// progress prints a line for each result. On a terminal, the newest scenario that was begun stands below.
type progress struct {
	out   io.Writer
	total int // 0 in a search
	began time.Time

	mu   sync.Mutex
	done int
}

func (p *progress) tell(begun, ended string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	terminal := isTerminal(p.out)
	if terminal {
		fmt.Fprint(p.out, "\r\033[K")
	}
	if ended != "" {
		p.done++
		fmt.Fprintln(p.out, ended)
	}
	if terminal && p.total == 0 && begun != "" {
		fmt.Fprintf(p.out, "%d done, %s  %.60s", p.done, time.Since(p.began).Round(time.Second), begun)
	}
	if terminal && p.done < p.total {
		fmt.Fprintf(p.out, "%d of %d, %s  %.90s", p.done, p.total, time.Since(p.began).Round(time.Second), begun)
	}
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
