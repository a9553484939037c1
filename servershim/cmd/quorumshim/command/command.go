// Package command is for Go programs that include the quorumshim command, and provides it as a function. For example, a
// test can start copies of itself as shims:
//
//	if len(os.Args) > 1 && os.Args[1] == "quorumshim" {
//		os.Exit(command.Run(os.Args[2:]))
//	}
//
// [Run] handles signals, reads the environment and can change process-wide settings such as the default logger. To
// run a shim or a gateway beside other work in one process, use [servershim.Serve] or [gateway.Run].
//
// This package is a building block without a promise of compatibility.
package command

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/servershim/internal/admin"
	"github.com/quorumwise/quorumwise/servershim/internal/systemd"
)

// defaultEndpoint is also etcdctl's.
const defaultEndpoint = "127.0.0.1:2379"

const (
	exitOK       = 0
	exitDegraded = 1
	exitOutage   = 2
	exitBadInput = 3
)

// Run runs the command with args, which exclude the program's name, and returns its exit code. That is 0 for
// success and 3 for bad input; the help of status and drain lists their other codes. SIGINT or SIGTERM stops the
// command gracefully, and a second signal terminates the process. SIGHUP also stops a shim or a gateway gracefully, unless
// the process was started with that signal ignored.
func Run(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	root := newCommand()
	if isService(root, args) {
		defer onHangup(stop)()
	}
	return execute(ctx, root, args)
}

// execute runs root, reports its error and returns the exit code.
func execute(ctx context.Context, root *cobra.Command, args []string) int {
	root.SetArgs(append([]string{}, args...)) // For cobra, nil means the arguments of the process.
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	if child, ok := errors.AsType[*exec.ExitError](err); ok && child.Exited() {
		return child.ExitCode() // The command that drain ran has reported its own error.
	}
	if cmd == root && !root.Flags().Parsed() { // cobra looks for the command before it parses any flag.
		err = hideUnknownCommand(root, args, err)
	}
	code := exitCode(err)
	if variables := variablesInUse(cmd.Flags()); len(variables) > 0 && code != exitDegraded {
		root.PrintErrln("quorumshim: flags were taken from", strings.Join(variables, ", "))
	}
	root.PrintErrln("quorumshim:", err)
	return code
}

func exitCode(err error) int {
	switch {
	case errors.As(err, new(admin.OutageError)):
		return exitOutage
	case errors.As(err, new(admin.DegradedError)), errors.As(err, new(*exec.ExitError)):
		return exitDegraded
	default:
		return exitBadInput
	}
}

func newCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "quorumshim",
		Short: "Keep etcd clients away from members that have lost quorum",
		Long: `Keep etcd clients away from members that have lost quorum.

Every flag can also be set in the environment: --etcd-endpoint as QUORUMSHIM_ETCD_ENDPOINT. A flag
overrides its variable. The status and drain commands also read etcdctl's ETCDCTL_* variables.`,
		Version:           version(),
		SilenceErrors:     true, // They are printed by execute.
		SilenceUsage:      true,
		PersistentPreRunE: applyEnvironment,
		CompletionOptions: cobra.CompletionOptions{HiddenDefaultCmd: true},
	}
	cmd.AddCommand(newServeCommand(), newStatusCommand(), newDrainCommand(), newGatewayCommand(), newVersionCommand(), newGRPCProxyCommand(),
		newUnitCommand("systemd-announce-stop", announceStop, "the leadership is not handed over"),
		newUnitCommand("systemd-linger", systemd.Host.Linger, "the gateways do not wait for other services"))
	cmd.SetFlagErrorFunc(explainFlagError)
	for _, subcommand := range cmd.Commands() {
		subcommand.PreRunE = checkValues // It runs after the environment has been applied.
	}
	return cmd
}

func checkValues(cmd *cobra.Command, args []string) error {
	return cmp.Or(refuseMisplacedLogin(cmd, args), refuseLineEndings(cmd.Flags()))
}

// flagsOnly refuses arguments other than the valid ones. Most often they are endpoints without their flag.
func flagsOnly(endpointsFlag string, valid ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) >= len(valid) && slices.Equal(args[:len(valid)], valid) {
			args = args[len(valid):]
		}
		if len(args) == 0 {
			return nil
		}
		return refuseArguments(cmd, args, "name members with "+endpointsFlag)
	}
}
