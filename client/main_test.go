package client_test

import (
	"flag"
	"io"
	"log"
	"testing"
)

// runsExamples is set with the tag acceptance. The examples start etcd and depend on real time, but they cannot have
// that tag themselves, or the documentation would lack them.
var runsExamples bool

// TestMain shows the default log only with -v, because the lines of the tests that pass would bury a finding.
func TestMain(m *testing.M) {
	if flag.Parse(); !testing.Verbose() {
		log.SetOutput(io.Discard) // The default slog handler writes there too, and a test can still capture it.
	}
	if !runsExamples && flag.Lookup("test.skip").Value.String() == "" {
		flag.Set("test.skip", "^Example")
	}
	m.Run()
}
