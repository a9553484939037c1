package search

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
)

// search plays jobs in several workers.
type search struct {
	workerTest string // See [worker].
	workers    int
	policy     verdict.Policy
	dir        string // For the data of attempts, and the logs of those with a finding.
	out        io.Writer
}

// run prints each result as it comes, and a summary. An error means that the search itself has failed.
func (s search) run(ctx context.Context, jobs iter.Seq[job]) (results []result, err error) {
	began, queue := time.Now(), make(chan job)
	var mu sync.Mutex
	workers, ctx := errgroup.WithContext(ctx)
	for range s.workers {
		workers.Go(func() error {
			w := &worker{test: s.workerTest}
			defer w.stop()
			for j := range queue {
				r, err := s.play(w, j)
				if err != nil {
					return err
				}
				mu.Lock()
				results = append(results, r)
				fmt.Fprintln(s.out, r)
				mu.Unlock()
			}
			return nil
		})
	}
	jobs(func(j job) bool {
		select {
		case queue <- j:
			return true
		case <-ctx.Done():
			return false
		}
	})
	close(queue)
	err = workers.Wait()
	if totals := totalsOf(results); len(totals) > 1 {
		fmt.Fprint(s.out, totals)
	}
	fmt.Fprintln(s.out, summary(results, time.Since(began)))
	return results, err
}

func (s search) play(w *worker, j job) (result, error) {
	r := result{job: j, outcome: verdict.Undecided}
	for r.outcome == verdict.Undecided {
		a, err := s.attempt(w, j)
		if err != nil {
			return r, err
		}
		r.attempts = append(r.attempts, a)
		if r.outcome = s.policy.Decide(r.verdicts()); a.Skipped {
			r.outcome = skipped
		}
	}
	return r, nil
}

// attempt plays a job once. If it has a finding, its logs are kept, but not the members' data.
func (s search) attempt(w *worker, j job) (attempt, error) {
	dir, err := os.MkdirTemp(s.dir, j.name()+"-")
	if err != nil {
		return attempt{}, err
	}
	a, err := w.play(j, dir)
	if len(a.Findings) == 0 {
		return a, errors.Join(err, os.RemoveAll(dir))
	}
	a.logs = dir
	members, _ := filepath.Glob(filepath.Join(dir, "m*", "data")) // The pattern is valid.
	for _, data := range members {
		err = errors.Join(err, os.RemoveAll(filepath.Dir(data)))
	}
	return a, err
}

func summary(results []result, took time.Duration) string {
	names := map[verdict.Outcome][]string{}
	for _, r := range results {
		names[r.outcome] = append(names[r.outcome], r.name())
	}
	var counts, lists []string
	for _, v := range []verdict.Outcome{verdict.Passed, verdict.Rare, verdict.Failed, verdict.Inconclusive, skipped} {
		if len(names[v]) == 0 {
			continue
		}
		counts = append(counts, fmt.Sprint(len(names[v]), " ", v))
		if v == verdict.Rare || v == verdict.Failed {
			lists = append(lists, fmt.Sprintf("\n%s: %s", v, strings.Join(names[v], " ")))
		}
	}
	return fmt.Sprintf("%d played in %v: %s%s", len(results), took.Round(time.Second), strings.Join(counts, ", "), strings.Join(lists, ""))
}
