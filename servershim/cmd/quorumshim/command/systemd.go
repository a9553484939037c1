package command

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/quorumwise/quorumwise/servershim/internal/systemd"
)

// newUnitCommand returns a command that only our systemd units run. Installed units outlive an upgrade, so its name must stay.
func newUnitCommand(name string, run func(h systemd.Host, unit string) error, consequence string) *cobra.Command {
	return &cobra.Command{
		Use: name + " UNIT", Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := run(systemd.Local(), args[0]); err != nil {
				return fmt.Errorf("%s: %s", consequence, err.Error()) // execute would not print a wrapped ExitError.
			}
			return nil
		},
	}
}

func announceStop(h systemd.Host, unit string) error {
	return h.AnnounceStop(unit, os.Getenv("MAINPID"), func(pid int) error {
		shim, _ := os.FindProcess(pid) // It always succeeds on Unix.
		return shim.Signal(handoverSignal)
	})
}
