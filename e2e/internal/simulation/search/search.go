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

	"github.com/quorumwise/quorumwise/e2e/internal/compare"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
)

// search plays jobs in several workers.
type search struct {
	workerTest     string // See [worker].
	releaseProgram string // It is this test, built with the product of another commit.
	workers        int
	policy         verdict.Policy
	dir            string // For the data of attempts, and the logs of those with a finding.
	out            io.Writer
}

// run prints each result as it comes, and a summary. An error means that the search itself has failed.
func (s search) run(ctx context.Context, jobs iter.Seq[job]) (results []result, err error) {
	began := time.Now()
	var mu sync.Mutex
	err = s.inParallel(ctx, jobs, func(w workers, j job) error {
		r, err := s.play(w.change, j)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		results = append(results, r)
		fmt.Fprintln(s.out, r)
		return nil
	})
	s.printOfficialReport(results)
	fmt.Fprintln(s.out, summary(results, time.Since(began)))
	return results, err
}

func (s search) printOfficialReport(results []result) {
	if seeds := seedsOf(results); len(seeds) > 0 {
		fmt.Fprintln(s.out, compare.OfficialReport(seeds))
	}
}

// workers take turns on one CPU. That of the release is only started in a comparison.
type workers struct{ change, release *worker }

// inParallel calls do for each job, and ends after the first error.
func (s search) inParallel(ctx context.Context, jobs iter.Seq[job], do func(workers, job) error) error {
	queue := make(chan job)
	group, ctx := errgroup.WithContext(ctx)
	for range s.workers {
		group.Go(func() error {
			w := workers{&worker{test: s.workerTest}, &worker{program: s.releaseProgram, test: s.workerTest}}
			defer w.change.stop()
			defer w.release.stop()
			for j := range queue {
				if err := do(w, j); err != nil {
					return err
				}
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
	return group.Wait()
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
	if len(a.Findings) == 0 && !j.Keep {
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
	guaranteed := 0
	for _, r := range results {
		if r.isSeed() && verdict.HasFailoverGuarantees(draw.Simulated(r.Seed)) {
			guaranteed++
		}
		names[r.outcome] = append(names[r.outcome], r.name())
	}
	var counts, lists []string
	for _, v := range []verdict.Outcome{verdict.Passed, verdict.Failed, verdict.Inconclusive, skipped} {
		if len(names[v]) == 0 {
			continue
		}
		counts = append(counts, fmt.Sprint(len(names[v]), " ", v))
		if v == verdict.Failed {
			lists = append(lists, fmt.Sprintf("\n%s: %s", v, strings.Join(names[v], " ")))
		}
	}
	if guaranteed > 0 {
		counts = append(counts, fmt.Sprint(guaranteed, " under the failover guarantees"))
	}
	return fmt.Sprintf("%d played in %v: %s%s", len(results), took.Round(time.Second), strings.Join(counts, ", "), strings.Join(lists, ""))
}
