package prober

import (
	"flag"
	"log/slog"
	"testing"
)

// TestMain shows the default log only with -v, because the lines of the tests that pass would bury a finding.
func TestMain(m *testing.M) {
	if flag.Parse(); !testing.Verbose() {
		slog.SetDefault(slog.New(slog.DiscardHandler))
	}
	m.Run()
}
