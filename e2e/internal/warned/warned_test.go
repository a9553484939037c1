package warned

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// The product writes the log, so that a change of its format cannot turn the check off.
func TestWarningIsFoundUnlessItIsJustified(t *testing.T) {
	dir := t.TempDir()
	file, err := os.Create(filepath.Join(dir, "client.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	synctest.Test(t, func(*testing.T) {
		logger := slog.New(slog.NewTextHandler(file, nil))
		defer discovery.Open(discovery.Config{Endpoints: []prober.Endpoint{{Address: "localhost:2379"}}, Mode: discovery.Off, Logger: logger}).Close()
		synctest.Wait()
	})
	for cause, isLogged := range map[prober.Cause]bool{discovery.CauseSingleEndpoint: true, discovery.CauseProxy: false} {
		if since, err := Since(dir, cause); err != nil || since.IsZero() == isLogged {
			t.Errorf("%s is logged since %v (%v), want a time: %t", cause, since, err, isLogged)
		}
	}
	for justified, want := range map[prober.Cause]int{discovery.CauseSingleEndpoint: 0, discovery.CauseProxy: 1} {
		if lines, err := Falsely(dir, justified); err != nil || len(lines) != want {
			t.Errorf("if %s is justified: got %q (%v), want %d lines", justified, lines, err, want)
		}
	}
}
