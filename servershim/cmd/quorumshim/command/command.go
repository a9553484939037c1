// Package command is the command quorumshim as a function, for programs that start themselves again
// as a shim.
package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// defaultEndpoint is also etcdctl's.
const defaultEndpoint = "127.0.0.1:2379"

// Run runs the command with args, without its name, and returns the exit status: 3 for bad input. It ends with
// SIGINT or SIGTERM; a second one ends the process.
func Run(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	cmd := newCommand()
	cmd.SetArgs(append([]string{}, args...)) // nil would mean those of the process
	err := cmd.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	var own *exec.ExitError // of the command that drain ran
	if errors.As(err, &own) && own.Exited() {
		return own.ExitCode()
	}
	fmt.Fprintln(os.Stderr, "quorumshim:", err)
	status := exit{code: 3}
	if !errors.As(err, &status) && own != nil {
		status.code = 1 // a signal ended it
	}
	return status.code
}

// exit is an answer that is not bad input: it has an exit status of its own.
type exit struct {
	code int
	error
}

func newCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "quorumshim",
		Short: "Tell whether an etcd member reaches a majority, over the gRPC health protocol",
		Long: `Tell whether an etcd member reaches a majority, over the gRPC health protocol.

Each flag can be given in the environment as well, --etcd-endpoint as QUORUMSHIM_ETCD_ENDPOINT.
The flag wins.`,
		SilenceErrors:     true, // Run prints them
		SilenceUsage:      true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error { return fromEnvironment(cmd.Flags()) },
		CompletionOptions: cobra.CompletionOptions{HiddenDefaultCmd: true},
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		cmd.Version = info.Main.Version
	}
	cmd.AddCommand(newServeCommand(), newStatusCommand(), newDrainCommand(), newGatewayCommand())
	return cmd
}

// flagsOnly refuses arguments other than those valid, which are most often endpoints without their flag.
func flagsOnly(endpoints string, valid ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > 0 && !slices.Equal(args, valid) {
			return fmt.Errorf("unexpected argument %q: name members with %s", args[len(args)-1], endpoints)
		}
		return nil
	}
}

// fromEnvironment sets the flags that were not given. An empty variable counts as none.
func fromEnvironment(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		name := "QUORUMSHIM_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		value := os.Getenv(name)
		if f.Changed || value == "" || err != nil {
			return
		}
		if err = flags.Set(f.Name, value); err != nil {
			err = fmt.Errorf("%s: %w", name, err)
		}
	})
	return err
}
