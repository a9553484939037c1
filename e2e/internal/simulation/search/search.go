package search

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// search plays jobs in several workers.
type search struct {
	workerTest string // See [worker].
	workers    int
	repeats    int     // How often a job is played again after a finding.
	causes     []cause // Findings with these causes are known.
	dir        string  // For the data of attempts, and the logs of those with a finding.
	out        io.Writer
}

// run prints each outcome as it comes, and a summary. An error means that the search itself has failed.
func (s search) run(ctx context.Context, jobs iter.Seq[job]) (outcomes []outcome, err error) {
	began, queue := time.Now(), make(chan job)
	var mu sync.Mutex
	workers, ctx := errgroup.WithContext(ctx)
	for range s.workers {
		workers.Go(func() error {
			w := &worker{test: s.workerTest}
			defer w.stop()
			for j := range queue {
				o, err := s.play(w, j)
				if err != nil {
					return err
				}
				mu.Lock()
				outcomes = append(outcomes, o)
				fmt.Fprintln(s.out, o)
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
	fmt.Fprintln(s.out, summary(outcomes, time.Since(began)))
	return outcomes, err
}

func (s search) play(w *worker, j job) (o outcome, err error) {
	o.job = j
	for range maxInconclusive {
		if o.first, o.causes, o.logs, err = s.attempt(w, j); err != nil {
			return o, err
		}
		if o.first.Status != scenario.Inconclusive || len(o.first.Findings) > 0 {
			break
		}
	}
	for len(o.first.Findings) > 0 && len(o.repeats) < s.repeats {
		repeat, _, logs, err := s.attempt(w, j)
		if err != nil {
			return o, err
		}
		repeat.Timeline = nil
		if o.repeats = append(o.repeats, repeat); !slices.ContainsFunc(repeat.Findings, isCertain) {
			os.RemoveAll(logs)
		}
	}
	return o, nil
}

// attempt plays a job once. If it has a new finding, its logs are kept, but not the members' data.
func (s search) attempt(w *worker, j job) (a attempt, causes []cause, logs string, err error) {
	dir, err := os.MkdirTemp(s.dir, j.name()+"-")
	if err != nil {
		return a, nil, "", err
	}
	a, err = w.play(j, dir)
	if a, causes = a.withoutKnown(j, s.causes); len(a.Findings) == 0 {
		a.Timeline = nil
		return a, causes, "", errors.Join(err, os.RemoveAll(dir))
	}
	members, _ := filepath.Glob(filepath.Join(dir, "m*", "data")) // The pattern is valid.
	for _, data := range members {
		err = errors.Join(err, os.RemoveAll(filepath.Dir(data)))
	}
	return a, causes, dir, err
}

func summary(outcomes []outcome, took time.Duration) string {
	names := map[verdict][]string{}
	for _, o := range outcomes {
		names[o.verdict()] = append(names[o.verdict()], o.name())
	}
	var counts, lists []string
	for _, v := range []verdict{passed, known, rare, failed, inconclusive, skipped} {
		if len(names[v]) == 0 {
			continue
		}
		counts = append(counts, fmt.Sprint(len(names[v]), " ", v))
		if v == rare || v == failed {
			lists = append(lists, fmt.Sprintf("\n%s: %s", v, strings.Join(names[v], " ")))
		}
	}
	return fmt.Sprintf("%d played in %v: %s%s", len(outcomes), took.Round(time.Second), strings.Join(counts, ", "), strings.Join(lists, ""))
}
