// Command figures is for anyone who wants to reproduce docs/benchmarks.md, and prints its results as Markdown tables.
// Run it on an idle machine:
//
//	go run ./e2e/figures [FLAGS] [FIGURE...]
//
// A FIGURE is the name of a benchmark, and --help lists them. The exit status is 1 if a run fails or a result exceeds
// its limit.
//
// You need this command only to reproduce those measurements. To test your own application, start with
// [github.com/quorumwise/quorumwise/e2e/partitiontest].
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/figures/internal/bench"
)

type figure struct {
	name, about string
	measure     func(context.Context, bench.Config) error
}

var figures = []figure{
	{"alternatives", "failover time of the library, the gateway, a tuned official client and HAProxy", bench.Alternatives},
	{"service", "load and failover time with typical services, which each hold a session, watch, read and check readiness", bench.Service},
	{"capacity", "throughput and overload of members that each have a CPU quota; needs root and cgroups", bench.Capacity},
	{"lone-write", "latency of one Put after a pause", bench.LoneWrite},
	{"leases", "CPU use of the members for 10,000 leases of one client, in one run; needs Linux", bench.Leases},
	{"features", "rate and CPU use of each feature: directly, through the library, the gateway and grpc-proxy", bench.Features},
	{"memory", "peak memory of the gateway in bursts of calls and with clients that stop reading; needs Linux and 12 GiB", bench.Memory},
}

func main() {
	cluster.Main(bench.Roles())
	c := bench.Config{Out: os.Stdout}
	flag.IntVar(&c.Runs, "runs", 5, "number of runs for each table row, which shows their median")
	flag.IntVar(&c.Parallel, "parallel", 1, "number of failover runs at the same time; they share the CPUs")
	flag.IntVar(&c.StartRate, "start-rate", 200, "number of clients started per second in service")
	flag.IntVar(&c.Services, "clients", 100, "number of clients with which service measures CPU use; its limit is meant for the default")
	flag.IntVar(&c.Quota, "quota", 0, "CPU quota of each member in capacity, in `percent` of a core; the default is 10 to 20, which suits two cores")
	flag.DurationVar(&c.Turn, "turn", 150*time.Millisecond, "how long each route is measured in a round of features")
	flag.StringVar(&c.Profile, "profile", "", "write CPU profiles of the gateway and the library for each row of features to this `directory`")
	flag.Func("only", "measure only the rows that match this `regexp`, such as leader-cut or '^0 ms'", func(text string) (err error) {
		c.Only, err = regexp.Compile(text)
		return err
	})
	flag.Usage = usage
	names := parseFlags()
	slog.SetLogLoggerLevel(slog.LevelError) // The clients' log would end up between the rows.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, c, names); err != nil {
		fmt.Fprintln(os.Stderr, "figures:", err)
		os.Exit(1)
	}
}

// parseFlags accepts flags before, between and after the figures, whose names it returns.
func parseFlags() (names []string) {
	flag.Parse()
	for flag.NArg() > 0 {
		names = append(names, flag.Arg(0))
		flag.CommandLine.Parse(flag.Args()[1:])
	}
	return names
}

func usage() {
	out := flag.CommandLine.Output()
	fmt.Fprint(out, "Usage: figures [FLAGS] [FIGURE...]\n\nRun the benchmarks of docs/benchmarks.md and print Markdown tables. Use an idle machine.\n\nFigures (default: alternatives service):\n")
	for _, f := range figures {
		fmt.Fprintf(out, "  %-16s %s\n", f.name, f.about)
	}
	fmt.Fprint(out, "\nFlags:\n")
	flag.PrintDefaults()
}

func run(ctx context.Context, c bench.Config, names []string) error {
	if min(c.Runs, c.Parallel, c.StartRate, c.Services) < 1 {
		return fmt.Errorf("--runs %d --parallel %d --start-rate %d --clients %d: want at least 1 of each", c.Runs, c.Parallel, c.StartRate, c.Services)
	}
	chosen, err := choose(names)
	if err != nil {
		return err
	}
	if c.Dir, err = os.MkdirTemp("", "figures-"); err != nil {
		return err
	}
	defer os.RemoveAll(c.Dir)
	var errs []error
	for _, f := range chosen {
		start := time.Now()
		errs = append(errs, f.measure(ctx, c))
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		fmt.Fprintf(c.Out, "\n(%s took %v)\n\n", f.name, time.Since(start).Round(time.Second))
	}
	return errors.Join(errs...)
}

func figureNames() (names []string) {
	for _, f := range figures {
		names = append(names, f.name)
	}
	return names
}

func choose(names []string) (chosen []figure, err error) {
	if len(names) == 0 {
		names = []string{"alternatives", "service"}
	}
	for _, name := range names {
		i := slices.IndexFunc(figures, func(f figure) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown figure %q: want one of %s", name, strings.Join(figureNames(), ", "))
		}
		chosen = append(chosen, figures[i])
	}
	return chosen, nil
}
