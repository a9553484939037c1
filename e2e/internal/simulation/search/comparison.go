package search

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/compare"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
)

const (
	// leastFirstPlays is for a run of a few seeds, such as one that repeats a regression. Each is played several times
	// and replayed thoroughly before it passes, because a seed need not be worse in every play.
	leastFirstPlays = 5
	// releaseAttempts is how often a release gets to finish a play.
	releaseAttempts = 3
	// recoveryPlays is how often a release gets to show that it does not always recover either. If it fails in a third of
	// its plays, they miss that once in 3,000 times.
	recoveryPlays = 20
	// leastCompared is the share of the seeds that both builds have to finish. A release may crash in a few.
	leastCompared = 0.9
	// progressInterval is the least time between two lines of progress.
	progressInterval = 30 * time.Second
)

// comparison has this build, which is the change, and that of a release play the same seeds. It holds only the change to the
// guarantees.
type comparison struct {
	search
	commit string
	trades compare.Trades
	// onlyRegressions has a seed pass in which neither build always recovers.
	onlyRegressions bool

	began      time.Time
	firstPlays int // Each seed is played so often before its replays.

	mu           sync.Mutex // It guards the output too.
	lastProgress time.Time
	results      []result
	worse        []uint // These seeds are confirmed.
}

// run prints each finding as it comes, and the reports. An error means that the comparison itself has failed.
func (c *comparison) run(ctx context.Context, jobs []job) (passed bool, err error) {
	c.began, c.lastProgress = time.Now(), time.Now()
	c.firstPlays = max(1, leastFirstPlays/len(jobs))
	fmt.Fprintf(c.out, "Comparing %d seeds with %s, with %d trades.\n", len(jobs), c.commit, len(c.trades))
	if err := c.findSuspects(ctx, jobs); err != nil {
		return false, err
	}
	if err := c.replaySuspects(ctx); err != nil {
		return false, err
	}

	compared := slices.DeleteFunc(slices.Clone(c.results), func(r result) bool { return r.release == nil })
	totals := compare.Totals{Seeds: seedsOf(compared), Trades: c.trades}
	c.printOfficialReport(c.results)
	if len(totals.Seeds) > 0 {
		fmt.Fprintf(c.out, "Against %s:\n%s\n", c.commit, totals)
	}
	slices.Sort(c.worse)
	fmt.Fprintln(c.out, "Guarantees:", summary(c.results, time.Since(c.began)))
	fmt.Fprintf(c.out, "Against %s: %d seeds compared, %d confirmed as worse %v, %d totals worse %q\n",
		c.commit, len(totals.Seeds), len(c.worse), c.worse, len(totals.Failures()), totals.Failures())

	hasCompared := float64(len(totals.Seeds)) >= leastCompared*float64(len(jobs))
	if !hasCompared {
		fmt.Fprintf(c.out, "Too few seeds were compared: %d of %d.\n", len(totals.Seeds), len(jobs))
	}
	isNoWorse := hasCompared && len(c.worse) == 0 && len(totals.Failures()) == 0
	return isNoWorse && !slices.ContainsFunc(c.results, result.failsTest), nil
}

func (c *comparison) findSuspects(ctx context.Context, jobs []job) error {
	suspected := 0
	return c.inParallel(ctx, slices.Values(jobs), func(w workers, j job) error {
		r, err := c.lookAt(w, j)
		if err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.results = append(c.results, r)
		if len(r.suspects) > 0 {
			suspected++
		}
		if r.failsTest() || r.hasFindings() || j.Keep {
			fmt.Fprintln(c.out, r)
		} else if r.release == nil {
			fmt.Fprintf(c.out, "%s: not compared, because %s could not finish it\n", r.name(), c.commit)
		}
		c.printProgress(fmt.Sprintf("%d of %d seeds played, of which %d need replays", len(c.results), len(jobs), suspected))
		return nil
	})
}

// lookAt returns the first play of each build, with the suspects of all first plays.
func (c *comparison) lookAt(w workers, j job) (first result, err error) {
	kinds := draw.Simulated(j.Seed).Kinds()
	for i := range c.firstPlays {
		r, err := c.playBoth(w, j)
		if err != nil || r.failsTest() || r.release == nil {
			return r, err
		}
		if i == 0 {
			first = r
		}
		for _, key := range compare.Suspects(r.figures().Ours, r.release.Ours) {
			if !c.trades.Cover(kinds, key.Measure) && !slices.Contains(first.suspects, key) {
				first.suspects = append(first.suspects, key)
			}
		}
	}
	return first, nil
}

// playBoth leaves the release out if the change has not finished its play.
func (c *comparison) playBoth(w workers, j job) (result, error) {
	r, err := c.play(w.change, j)
	if err != nil || r.figures() == nil {
		return r, err
	}
	j.Keep = false
	if c.onlyRegressions && r.failsOnlyToRecover() {
		return c.compareRecovery(w.release, j, r)
	}
	for i := 0; i < releaseAttempts && r.release == nil; i++ {
		a, err := c.attempt(w.release, j)
		if err != nil {
			return r, err
		}
		r.release = a.Figures
		if err := os.RemoveAll(a.logs); err != nil {
			return r, err
		}
	}
	return r, nil
}

// compareRecovery lets the result pass if the release fails to recover too, and then compares it with that play.
func (c *comparison) compareRecovery(release *worker, j job, r result) (result, error) {
	for range recoveryPlays {
		a, err := c.attempt(release, j)
		if err := errors.Join(err, os.RemoveAll(a.logs)); err != nil {
			return r, err
		}
		if a.Broke(verdict.RecoveryRule) {
			r.outcome, r.release = verdict.Passed, a.Figures
			break
		}
	}
	return r, nil
}

func (c *comparison) replaySuspects(ctx context.Context) error {
	var jobs []job
	suspects, inRun, decided := map[uint][]measure.Key{}, 0, 0
	for _, r := range c.results {
		if len(r.suspects) > 0 && suspects[r.Seed] == nil {
			jobs = append(jobs, job{Seed: r.Seed})
			suspects[r.Seed] = r.suspects
			inRun += len(r.suspects)
		}
	}
	return c.inParallel(ctx, slices.Values(jobs), func(w workers, j job) error {
		replays := compare.NewReplays(suspects[j.Seed], inRun)
		replays.Thorough = c.firstPlays > 1
		if err := c.replay(w, j, replays); err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if regressions := replays.Regressions(); len(regressions) > 0 {
			c.worse = append(c.worse, j.Seed)
			fmt.Fprintln(c.out, c.describe(j, regressions))
		}
		decided++
		c.printProgress(fmt.Sprintf("%d of %d seeds replayed, of which %d are worse", decided, len(jobs), len(c.worse)))
		return nil
	})
}

// replay ends early if a guarantee is broken, or if the release does not finish a play.
func (c *comparison) replay(w workers, j job, replays *compare.Replays) error {
	for replays.NeedsMore() {
		r, err := c.playBoth(w, j)
		if err != nil {
			return err
		}
		if r.failsTest() {
			c.failInReplay(r)
			return nil
		}
		if r.release == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			fmt.Fprintf(c.out, "%s: not compared to the end, because %s could not finish a replay\n", r.name(), c.commit)
			return nil
		}
		replays.Add(r.figures().Ours, r.release.Ours)
	}
	return nil
}

// failInReplay changes only the outcome of the seed, so that the totals keep its first play.
func (c *comparison) failInReplay(replay result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results[slices.IndexFunc(c.results, func(r result) bool { return r.Seed == replay.Seed })].outcome = verdict.Failed
	fmt.Fprintln(c.out, replay)
}

func (c *comparison) describe(j job, regressions []compare.Regression) string {
	lines := []string{fmt.Sprintf("%s: worse than %s", j.name(), c.commit), j.about()}
	for _, r := range regressions {
		line := fmt.Sprintf("[worse] %s: %s, and %s with %s, as the means of %d replays",
			r.Key, r.Measure.Format(r.Change), r.Measure.Format(r.Release), c.commit, r.Replays)
		if r.Example != "" {
			line += "; such as " + r.Example
		}
		lines = append(lines, line)
	}
	lines = append(lines, fmt.Sprintf("To repeat it: .ci/compare %s %s", c.commit, j.flags()))
	return strings.ReplaceAll(strings.Join(lines, "\n"), "\n", "\n    ")
}

// printProgress needs the lock.
func (c *comparison) printProgress(text string) {
	if time.Since(c.lastProgress) >= progressInterval {
		c.lastProgress = time.Now()
		fmt.Fprintf(c.out, "After %v: %s\n", time.Since(c.began).Round(time.Second), text)
	}
}
