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
	"github.com/quorumwise/quorumwise/e2e/figures/internal/kubernetes"
)

// defaultServices is the number of services for which the limit on the members' CPU is stated.
const defaultServices = 100

type figure struct {
	name, about string
	measure     func(context.Context, bench.Config) error
}

var figures = []figure{
	{"alternatives", "failover time of the library, the gateway, a tuned official client and HAProxy", bench.Alternatives},
	{"fleet", "load on the members, and failover time, with hundreds of client processes", bench.Fleet},
	{"service", "load and failover time with typical services, which each hold a session, watch, read and check readiness", bench.Service},
	{"watchers", "load on the members from idle clients that each have a watch", bench.Watchers},
	{"calls", "throughput, latency and CPU use of the library on a healthy cluster", bench.Speed},
	{"capacity", "throughput and overload of members that each have a CPU quota; needs root and cgroups", bench.Capacity},
	{"noise", "like calls, but compares two official clients to show the measurement error", bench.Noise},
	{"lone-write", "latency of one Put after a pause", bench.LoneWrite},
	{"leases", "CPU use of the members for the leases of one client, and the most leases that it keeps", bench.Leases},
	{"features", "rate and CPU use of each feature: directly, through the library, the gateway and grpc-proxy", bench.Features},
	{"relay", "like features, for Gets, Puts and lists through the TCP relay", bench.Relay},
	{"memory", "peak memory of the gateway in bursts of calls and with clients that stop reading; needs Linux and 12 GiB", bench.Memory},
}

func main() {
	cluster.Main(bench.Roles())
	c := bench.Config{Out: os.Stdout}
	flag.IntVar(&c.Runs, "runs", 5, "number of runs for each table row, which shows their median; 0 skips the failover runs of alternatives, fleet and service")
	flag.IntVar(&c.Parallel, "parallel", 1, "number of failover runs at the same time; they share the CPUs")
	flag.IntVar(&c.StartRate, "start-rate", 200, "number of clients started per second in fleet, service and watchers")
	flag.IntVar(&c.Clients, "clients", 1000, "number of clients in watchers; if given, it also replaces the 100 clients with which service measures CPU use")
	flag.IntVar(&c.Quota, "quota", 0, "CPU quota of each member in capacity, in `percent` of a core; the default is 10 to 20, which suits two cores")
	flag.StringVar(&c.Etcd, "etcd", "", "`path` of the etcd binary for leases; the default is the built-in etcd")
	flag.DurationVar(&c.Turn, "turn", 150*time.Millisecond, "how long each route is measured in a round of features and relay")
	flag.StringVar(&c.Profile, "profile", "", "write CPU profiles of the gateway and the library for each row of features and relay to this `directory`")
	flag.Func("only", "measure only the rows that match this `regexp`, such as leader-cut or '^0 ms'", func(text string) (err error) {
		c.Only, err = regexp.Compile(text)
		return err
	})
	flag.Usage = usage
	names := parseFlags()
	c.Services = defaultServices
	if isSet("clients") {
		c.Services = c.Clients
	}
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

func isSet(name string) (set bool) {
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

func usage() {
	out := flag.CommandLine.Output()
	fmt.Fprint(out, "Usage: figures [FLAGS] [FIGURE...]\n\nRun the benchmarks of docs/benchmarks.md and print Markdown tables. Use an idle machine.\n\nFigures (default: alternatives service):\n")
	for _, f := range figures {
		fmt.Fprintf(out, "  %-16s %s\n", f.name, f.about)
	}
	fmt.Fprint(out, "  kubernetes PATH  failover time of the kube-apiserver binary at PATH; cannot be combined with other figures\n\nFlags:\n")
	flag.PrintDefaults()
}

func run(ctx context.Context, c bench.Config, names []string) error {
	if c.StartRate < 1 {
		return fmt.Errorf("--start-rate %d: want at least 1", c.StartRate)
	}
	if c.Runs < 0 || c.Clients < 0 || c.Parallel < 1 {
		return fmt.Errorf("--runs %d --clients %d --parallel %d: want at least 0, 0 and 1", c.Runs, c.Clients, c.Parallel)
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
	if names[0] == "kubernetes" {
		if len(names) != 2 {
			return nil, errors.New("kubernetes takes one argument: the path of a kube-apiserver binary")
		}
		measure := func(ctx context.Context, c bench.Config) error {
			return kubernetes.Measure(ctx, names[1], c.Dir, c.Out)
		}
		return []figure{{name: "kubernetes", measure: measure}}, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(figures, func(f figure) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown figure %q: want %s or kubernetes", name, strings.Join(figureNames(), ", "))
		}
		chosen = append(chosen, figures[i])
	}
	return chosen, nil
}
