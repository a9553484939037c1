// Package startup is for the prober and discovery, and chooses the level of the log lines that every start has.
package startup

import "log/slog"

// LogLevel returns that level for the logger that the application has given, which may be nil.
//
// The default logger writes to standard error. A short command on a healthy cluster should print nothing there, as with the
// official client, because cron mails all output.
func LogLevel(given *slog.Logger) slog.Level {
	if given == nil {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}
