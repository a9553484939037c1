// Command demo is for newcomers, and shows live how a fault of a real etcd cluster affects two applications. One uses
// quorumwise, and the other uses the official client.
//
//	go run ./e2e/demo [SCENARIO]
//
// The default scenario, follower-cut, partitions a follower from its peers. "go run ./e2e/partition list" prints the
// others, of which the demo cannot run those that need --network hosts. To test your own application, use "partition
// exec" or [github.com/quorumwise/quorumwise/e2e/partitiontest].
package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

func main() {
	cluster.Main(load.Role)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := command().ExecuteContext(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func command() *cobra.Command {
	return &cobra.Command{
		Use:   "demo [SCENARIO]",
		Short: "Compare quorumwise and the official client live during a fault",
		Long: `Start a real etcd cluster, inject a fault, and compare quorumwise and the official client live.

SCENARIO is a name from 'go run ./e2e/partition list' that does not need --network hosts. The default is
follower-cut, which partitions a follower from its peers.`,
		Args:          cobra.MaximumNArgs(1),
		SilenceErrors: true, SilenceUsage: true,
		RunE: func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), args, cmd.OutOrStdout()) },
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	name := "follower-cut"
	if len(args) > 0 {
		name = args[0]
	}
	i := slices.IndexFunc(scenario.List, func(sc scenario.Scenario) bool { return sc.Name == name })
	if i < 0 {
		return fmt.Errorf("no scenario is called %q: see 'go run ./e2e/partition list'", name)
	}
	sc := scenario.List[i]
	dir, err := os.MkdirTemp("", "demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	fmt.Fprintf(out, "Starting %d etcd members and two applications, each in its own process.\n\n", cmp.Or(sc.Members, 3))
	show := &show{out: out, about: sc.About}
	try := scenario.Once(ctx, sc, scenario.Options{Dir: dir, Watch: show.moment})
	show.end()
	if try.Status == scenario.Broken {
		return fmt.Errorf("%s", strings.Join(try.Why, "; "))
	}
	compare(out, try)
	return nil
}

// show prints what the workers of both applications do, twice a second.
type show struct {
	out   io.Writer
	about string
	stop  func()
}

func (s *show) moment(m scenario.Moment, stage *scenario.Stage) {
	s.end()
	switch m {
	case scenario.Calm:
		fmt.Fprintf(s.out, "One dot per worker: ● succeeded in the last half second, ○ stalled.\n\n%-8s%-42s%s\n", "", load.Ours, load.Official)
	case scenario.Faulty:
		fmt.Fprintf(s.out, "--- Fault: %s\n", s.about)
	case scenario.Healed:
		fmt.Fprintf(s.out, "--- The fault is healed.\n")
	case scenario.Stopping:
		return // Workers that have been stopped would look stalled.
	}
	began, done, ended := time.Now(), make(chan struct{}), make(chan struct{})
	s.stop = func() { close(done); <-ended; s.stop = nil }
	go func() {
		defer close(ended)
		for {
			select {
			case <-done:
				return
			case now := <-time.After(500 * time.Millisecond):
				fmt.Fprintf(s.out, "%5.1f s %-42s%s\n", now.Sub(began).Seconds(), dots(stage.Apps[load.Ours], now), dots(stage.Apps[load.Official], now))
			}
		}
	}()
}

func (s *show) end() {
	if s.stop != nil {
		s.stop()
	}
}

// dots has a dot for each worker, by what it does.
func dots(app *load.App, now time.Time) string {
	last := map[string]time.Time{}
	for _, r := range app.Records() {
		if r.Err == "" {
			last[r.Worker] = r.End
		}
	}
	var text []string
	for _, kind := range []string{"get", "put", "txn", "watch", "lock"} {
		line := kind + " "
		for i := range 9 {
			if at, ok := last[fmt.Sprint(kind, " ", i)]; ok && now.Sub(at) < 600*time.Millisecond {
				line += "●"
			} else if ok {
				line += "○"
			}
		}
		text = append(text, line)
	}
	return strings.Join(text, " ")
}

// compare prints the two clients side by side.
func compare(out io.Writer, try scenario.Try) {
	ours, official := try.Sums[load.Ours], try.Sums[load.Official]
	ourWaits, officialWaits := judge.Waits(try.Play.Apps[load.Ours], try.Play), judge.Waits(try.Play.Apps[load.Official], try.Play)
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "\nlongest wait for\t%s\t%s\t\n", load.Ours, load.Official)
	for _, row := range [][2]string{{"get", "a read"}, {"put", "a write"}, {"txn", "a transaction"}, {"watch", "a watch event"}, {"lock", "the lock"}} {
		fmt.Fprintf(w, "%s\t%s\t%s\t\n", row[1], judge.LongestWait(ourWaits, row[0]), judge.LongestWait(officialWaits, row[0]))
	}
	fmt.Fprintf(w, "failed calls\t%d\t%d\t\n", ours.FailedCalls(), official.FailedCalls())
	fmt.Fprintf(w, "leases lost\t%d\t%d\t\n", ours.LeasesLost, official.LeasesLost)
	w.Flush()
	for _, why := range try.Why {
		fmt.Fprintln(out, why)
	}
}
