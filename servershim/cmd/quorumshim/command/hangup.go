package command

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

// isService reports whether args run a shim or a gateway. The other subcommands should simply end with their terminal.
func isService(root *cobra.Command, args []string) bool {
	cmd, _, err := root.Find(args)
	return err == nil && (cmd.Name() == "serve" || cmd.Name() == "gateway")
}

// onHangup calls stop when the process gets SIGHUP, unless that signal is ignored, as under nohup.
//
// The signal stays caught until release is called. A terminal that closes can send it twice, and systemd can send it right
// after SIGTERM. Neither is a request to cut the graceful stop short.
func onHangup(stop func()) (release func()) {
	if signal.Ignored(syscall.SIGHUP) {
		return func() {}
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		for range hangups {
			// The log may go to a pipe whose reader has ended with the terminal. Its next line would then end the process.
			signal.Ignore(syscall.SIGPIPE)
			stop()
		}
	}()
	return func() {
		signal.Stop(hangups)
		close(hangups)
	}
}
