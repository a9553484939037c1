package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/servershim/internal/admin"
)

type drainOptions struct {
	cluster   clusterFlags
	drainTime time.Duration
}

func newDrainCommand() *cobra.Command {
	var o drainOptions
	cmd := &cobra.Command{
		Use:   "drain MEMBER [-- COMMAND...]",
		Short: "Move clients away from a member while a maintenance command runs",
		Long: `Move clients away from a member while a maintenance command runs.

Drain transfers the leadership, waits for clients to leave, and runs COMMAND, which might restart or
defragment etcd. It ends when the member has quorum again, so COMMAND must not exit before etcd has
stopped. For example, 'reboot' exits too early. Without COMMAND, the drain lasts until interrupted.
If this process dies, the drain ends. MEMBER is a name, an ID or a client URL.

Drain refuses if the other members would not form a quorum; see 'quorumshim status --without'. Clients
move only if the member has a shim, whose --allow-drain says who may drain: by default, root and the
shim's user on the member's host. With authentication enabled, transferring the leadership needs the
role root.

Connection flags fall back to etcdctl's variables, such as ETCDCTL_ENDPOINTS. Drain refuses if that
variable leads to one cluster and 127.0.0.1:2379 to another: choose with --endpoints.

Exit code: that of COMMAND; otherwise 1 if the drain was refused or the member is not back within a
minute, 2 if no endpoint answers, 3 for bad input.`,
		Example: `  sudo quorumshim drain m1 -- systemctl restart etcd
  sudo quorumshim drain m1 --endpoints a:2379 -- etcdctl --endpoints a:2379 defrag`,
		Args: memberAndCommand,
		RunE: withPrintableError(o.run),
	}
	o.cluster.register(cmd)
	cmd.Flags().DurationVar(&o.drainTime, "drain-time", 5*time.Second, "how long clients have to leave before the command runs")
	return cmd
}

func memberAndCommand(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return errors.New("name the member, as in: quorumshim drain m1 -- systemctl restart etcd")
	case len(args) == 1:
		return nil
	case cmd.ArgsLenAtDash() != 1:
		return refuseArguments(cmd, args[1:], "name one member, and write -- before the command")
	}
	_, err := exec.LookPath(args[1])
	if err != nil && !plainWord.MatchString(args[1]) {
		return fmt.Errorf("cannot run the command after -- (%s): give the program and each of its arguments separately, and set variables with env", notShown)
	}
	return err
}

func (o *drainOptions) run(cmd *cobra.Command, args []string) error {
	if o.drainTime < 0 {
		return fmt.Errorf("--drain-time %v: want 0 or more", o.drainTime)
	}
	client, err := o.cluster.client(cmd)
	if err != nil {
		return err
	}
	if err := requireLocalCluster(cmd, client); err != nil {
		return err
	}
	drain, err := client.Drain(cmd.Context(), args[0], o.drainTime, printableLines{cmd.ErrOrStderr()})
	if err != nil {
		return err
	}
	defer drain.End()
	if len(args) > 1 {
		return runMaintenance(cmd, drain, args[1:])
	}
	cmd.PrintErrf("%s is draining; press Ctrl-C to end the drain\n", printable(drain.Member.String()))
	<-cmd.Context().Done()
	return nil
}

// runMaintenance runs the user's command, and then waits for the member even if the command failed.
func runMaintenance(cmd *cobra.Command, drain *admin.Drain, command []string) error {
	child := exec.Command(command[0], command[1:]...)
	child.Stdin, child.Stdout, child.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := child.Start(); err != nil {
		return err
	}
	stopForwarding := context.AfterFunc(cmd.Context(), func() { _ = child.Process.Signal(syscall.SIGTERM) })
	defer stopForwarding()
	childErr := child.Wait()
	recoveryErr := drain.AwaitRecovery(cmd.Context())
	if childErr != nil && recoveryErr != nil {
		cmd.PrintErrln(printableError{recoveryErr})
	}
	return cmp.Or(childErr, recoveryErr)
}
