package client_test

import (
	"flag"
	"io"
	"log"
	"testing"
)

// TestMain shows the default log only with -v, because the lines of the tests that pass would bury a finding.
func TestMain(m *testing.M) {
	if flag.Parse(); !testing.Verbose() {
		log.SetOutput(io.Discard) // The default slog handler writes there too, and a test can still capture it.
	}
	m.Run()
}
