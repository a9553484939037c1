package command

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/servershim/internal/admin"
)

const (
	watchInterval = time.Second
	clearScreen   = "\x1b[H\x1b[J"
)

type outputFormat string

const (
	formatTable outputFormat = "table"
	formatJSON  outputFormat = "json"
)

type statusOptions struct {
	cluster    clusterFlags
	allMembers bool
	watch      bool
	without    string
	format     outputFormat
}

func newStatusCommand() *cobra.Command {
	var o statusOptions
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the members' health, or whether one can be taken down",
		Long: `Show the members' health, or whether one can be taken down.

  healthy    the member has quorum and accepts writes
  suspect    it has no quorum now, but its shim saw one within 2.5 election timeouts, as in an election
  unhealthy  it is unreachable, has had no quorum for 2.5 election timeouts, has an alarm,
             or has split off from the cluster, as after --force-new-cluster
  draining   its shim tells clients to move away

FOR is the time in that state. AGE is the time since the last successful quorum check, and ROUND TRIP
the latency of a check. DISK is the latency of a WAL fsync. Warnings below the table name a slow disk,
and anything that keeps a member from being fully protected. They do not change the exit code.

Connection flags fall back to etcdctl's variables, such as ETCDCTL_ENDPOINTS.

Exit code: 0 all members are healthy, 1 some are not, 2 none is reachable or has quorum, 3 bad input.
With --without: 0 the member can be taken down, 1 it cannot, 2 no endpoint answers, 3 bad input.`,
		Example: `  quorumshim status --endpoints a:2379,b:2379,c:2379
  quorumshim status --endpoints a:2379 --cluster --watch
  quorumshim status --without b`,
		Args: flagsOnly("--endpoints"),
		RunE: withPrintableError(o.run),
	}
	o.cluster.register(cmd)
	f := cmd.Flags()
	f.BoolVar(&o.allMembers, "cluster", false, "show every member in the cluster's member list")
	f.BoolVar(&o.watch, "watch", false, "refresh every second until interrupted")
	f.StringVar(&o.without, "without", "", "report whether this `member` (name, ID or client URL) can be taken down now")
	f.StringVarP((*string)(&o.format), "write-out", "w", string(formatTable), "output `format`: table or json")
	return cmd
}

func (o *statusOptions) run(cmd *cobra.Command, _ []string) error {
	if o.format != formatTable && o.format != formatJSON {
		return fmt.Errorf("--write-out %s: want table or json", o.format)
	}
	client, err := o.cluster.client(cmd)
	if err != nil {
		return err
	}
	// An interrupt must not look like members that do not answer.
	ctx := context.WithoutCancel(cmd.Context())
	// An empty name, as from an unset shell variable, must not be answered with "all healthy".
	if cmd.Flags().Changed("without") {
		return o.runWithout(ctx, cmd, client)
	}
	survey := client.SurveyEndpoints
	if o.allMembers {
		survey = client.SurveyCluster
	}
	for {
		members, err := survey(ctx)
		if err != nil {
			return err
		}
		if err := o.print(cmd, members); err != nil {
			return err
		}
		if !o.watch {
			return admin.Verdict(members)
		}
		select {
		case <-time.After(watchInterval):
		case <-cmd.Context().Done():
			return admin.Verdict(members)
		}
	}
}

func (o *statusOptions) print(cmd *cobra.Command, members []admin.Member) error {
	if o.format == formatJSON {
		return writeJSON(cmd.OutOrStdout(), members)
	}
	if o.watch {
		fmt.Fprint(cmd.OutOrStdout(), clearScreen)
	}
	if err := writeTable(cmd.OutOrStdout(), members); err != nil {
		return err
	}
	writeWarnings(cmd.ErrOrStderr(), members) // Standard output keeps one line per member.
	return nil
}

func (o *statusOptions) runWithout(ctx context.Context, cmd *cobra.Command, client *admin.Client) error {
	members, err := client.SurveyCluster(ctx)
	if err != nil {
		return err
	}
	if err := requireLocalCluster(cmd, client); err != nil {
		warn(cmd, err.Error())
	}
	m, err := admin.Find(members, o.without)
	if err != nil {
		return err
	}
	if err := admin.MayLeave(members, m); err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s may be taken down: the other members form a quorum.\n", printable(m.String()))
	return err
}
