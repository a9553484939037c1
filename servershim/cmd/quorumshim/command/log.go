package command

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// logFlags configure the log of the long-running subcommands.
type logFlags struct {
	level  slog.Level
	format string
}

func (l *logFlags) register(f *pflag.FlagSet) {
	f.TextVar(&l.level, "log-level", slog.LevelInfo, "log `level`: debug, info, warn or error")
	f.StringVar(&l.format, "log-format", "text", "log `format`: text or json")
}

func (l *logFlags) logger(w io.Writer) (*slog.Logger, error) {
	opts := &slog.HandlerOptions{Level: l.level}
	switch l.format {
	case "text":
		return slog.New(slog.NewTextHandler(w, opts)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, opts)), nil
	default:
		return nil, fmt.Errorf("--log-format %s: want text or json", l.format)
	}
}

// warn reports input that may not have the intended effect.
func warn(cmd *cobra.Command, message string) {
	cmd.PrintErrln("quorumshim: warning:", printable(message))
}
