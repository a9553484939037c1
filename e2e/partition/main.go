// Command partition is for users who test an application in any language, and shows how a fault of a real etcd cluster
// on one machine affects it:
//
//	partition list                           # list the fault scenarios
//	partition exec leader-cut -- ./server    # run your own program, in any language, through one
//	partition run quick                      # compare quorumwise with the official client
//
// The guide is docs/partition-testing.md. To inject faults from a Go test, use
// [github.com/quorumwise/quorumwise/e2e/partitiontest] instead.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

func main() {
	cluster.Main(load.Role)
	signal.Ignore(syscall.SIGPIPE) // whoever reads what we print may end first, and what was started has to be removed
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// errFailed is returned where scenarios were played and not all is well.
var errFailed = errors.New("not everything held")

// run returns the status to exit with.
func run(ctx context.Context, args []string, out, errs io.Writer) int {
	cmd := command()
	cmd.SetArgs(args)
	cmd.SetOut(out)
	cmd.SetErr(errs)
	switch err := cmd.ExecuteContext(ctx); {
	case err == nil:
		return 0
	case errors.Is(err, errFailed):
		return 1
	case errors.Is(err, errInconclusive):
		return 3
	default:
		fmt.Fprintln(errs, "partition:", err)
		return 2
	}
}

func command() *cobra.Command {
	root := &cobra.Command{
		Use:   "partition",
		Short: "Test etcd clients against partitions and other faults",
		Long: `Test etcd clients against partitions and other faults.

Every scenario starts a real cluster, injects a fault and heals it. 'exec' tests your own application
in this way. 'run' tests two built-in applications with the same workload, one with quorumwise and one
with the official client. It checks quorumwise's guarantees. In a named scenario, it also enforces the design
goal that quorumwise is never worse than the official client; for a seed, it only reports how the two compare.
Each scenario has one of these results:

  passed         all checks held, and any required failover took at most 2 s, not counting time without a leader
  failed         quorumwise violated a guarantee, waited too long, or did worse than the official client
  inconclusive   the fault did not stall the official client, or the machine was too busy, so the run shows nothing
  skipped        the scenario needs another network, topology or operating system
  broken         the harness could not finish the scenario

Exit status of 'run':
  0   The run succeeded.
  1   A scenario failed or was broken, or none passed.
  2   The run could not start or was interrupted.`,
		Version:       versions(nil),
		SilenceErrors: true, SilenceUsage: true,
		CompletionOptions: cobra.CompletionOptions{HiddenDefaultCmd: true},
	}
	root.SetVersionTemplate("partition: {{.Version}}\n")
	root.AddCommand(listCommand(), runCommand(), execCommand())
	return root
}

func listCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list [PATTERN...]", Short: "List the scenarios",
		Example: "  partition list\n  partition list 'leader-*'",
		RunE: func(cmd *cobra.Command, patterns []string) error {
			chosen, err := choose(patterns)
			for _, sc := range chosen {
				fmt.Fprintf(cmd.OutOrStdout(), "%-32s %s\n", sc.Name, sc.About)
				for _, e := range sc.Exceptions {
					fmt.Fprintf(cmd.OutOrStdout(), "%-32s   Exception for %s: %s.\n", "", e.Loss, e.Reason)
				}
			}
			return err
		},
	}
}

// choose returns the scenarios that a pattern matches, or all.
func choose(patterns []string) ([]scenario.Scenario, error) {
	if len(patterns) == 0 {
		return scenario.List, nil
	}
	var chosen []scenario.Scenario
	for _, p := range patterns {
		known := false
		for _, sc := range scenario.List {
			match, err := filepath.Match(p, sc.Name)
			if err != nil {
				return nil, fmt.Errorf("pattern %q: %w", p, err)
			}
			match = match || p == "all" || p == "quick" && sc.Quick
			known = known || match
			if match && !slices.ContainsFunc(chosen, func(c scenario.Scenario) bool { return c.Name == sc.Name }) {
				chosen = append(chosen, sc)
			}
		}
		if !known {
			return nil, fmt.Errorf("no scenario is called %q: see 'partition list', 'follower-*' matches several", p)
		}
	}
	return chosen, nil
}
