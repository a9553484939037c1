// Package bench is for the figures command, and measures the figures of docs/benchmarks.md on real etcd members.
package bench

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Config holds the settings that all figures share.
type Config struct {
	Runs      int            // runs per row, of which the median is shown
	Parallel  int            // fault runs at the same time
	Services  int            // the number of services whose cost in CPU is measured
	StartRate int            // clients of a fleet that start in a second
	Quota     int            // each member's percentage of a core in capacity; zero selects the defaults
	Turn      time.Duration  // how long a route is measured at a time in features
	Profile   string         // the directory for their CPU profiles; empty means none
	Only      *regexp.Regexp // selects rows by name; nil selects all
	Dir       string         // for data and logs
	Out       io.Writer
}

// Roles returns the child processes of the benchmarks, for cluster.Main.
func Roles() map[string]func() {
	roles := maps.Clone(load.Role)
	roles["service"] = serviceMain
	roles["writer"] = serviceMain // The name keeps its log apart.
	roles[memoryApp{}.role()] = appMain[memoryApp]
	roles[featureApp{}.role()] = appMain[featureApp]
	return roles
}

// selectRows returns the rows whose names match only. It is an error if none does.
func selectRows[T fmt.Stringer](only *regexp.Regexp, rows []T) ([]T, error) {
	var selected []T
	for _, row := range rows {
		if only == nil || only.MatchString(row.String()) {
			selected = append(selected, row)
		}
	}
	if len(selected) == 0 {
		return nil, fmt.Errorf("--only %q matches none of the rows %q", only, rows)
	}
	return selected, nil
}

// repeat calls run c.Runs times, each in a directory of its own.
func repeat[T any](ctx context.Context, c Config, run func(ctx context.Context, dir string) (T, error)) ([]T, error) {
	results := make([]T, c.Runs)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(c.Parallel)
	for i := range results {
		group.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			dir, err := os.MkdirTemp(c.Dir, "run-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			results[i], err = run(ctx, dir)
			return err
		})
	}
	return results, group.Wait()
}

// medianBy returns the item with the median key.
func medianBy[T any, K cmp.Ordered](items []T, key func(T) K) T {
	sorted := slices.SortedFunc(slices.Values(items), func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	return sorted[len(sorted)/2]
}

// median returns the median key of the items.
func median[T any, K cmp.Ordered](items []T, key func(T) K) K { return key(medianBy(items, key)) }

// medianWait formats the median of a client's longest waits. The leaderless part is that of the same run.
func medianWait(plays []load.Play, client, kind string) string {
	var longest []judge.Wait
	for _, p := range plays {
		longest = append(longest, judge.LongestWait(judge.Waits(p.Apps[client], p), kind))
	}
	w := medianBy(longest, func(w judge.Wait) time.Duration { return w.For })
	switch {
	case w.For == 0:
		return "-" // The client has no such worker.
	case w.Leaderless < 10*time.Millisecond:
		return fmt.Sprintf("%.2f s", w.For.Seconds())
	}
	return fmt.Sprintf("%.2f s (%.2f)", w.For.Seconds(), w.Leaderless.Seconds())
}

// unsupportedCell stands for a figure that a route cannot have, because it lacks the call.
const unsupportedCell = "n/a"

// printHeader starts a table whose first labels columns hold text and whose other columns hold numbers.
func printHeader(out io.Writer, labels int, columns ...string) {
	printRow(out, columns...)
	fmt.Fprintf(out, "|%s%s\n", strings.Repeat("---|", labels), strings.Repeat("--:|", len(columns)-labels))
}

func printRow(out io.Writer, cells ...string) {
	fmt.Fprintf(out, "| %s |\n", strings.Join(cells, " | "))
}

func (c Config) startEvery() time.Duration { return time.Second / time.Duration(c.StartRate) }
