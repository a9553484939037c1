//go:build acceptance

package acceptance

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The test reads the log, because asking a client for its warnings would make it check the members.
func TestStoppedFollowerCausesNoWarningAtAQuietClient(t *testing.T) {
	simulate(t, func(t *testing.T) {
		stops := 10
		if testing.Short() {
			stops = 2
		}
		c := start(t, cluster.Config{TLS: true})
		logs := t.TempDir()
		logTo := func(name string) client.Option {
			file, err := os.Create(filepath.Join(logs, name))
			must(t, err)
			t.Cleanup(func() { file.Close() })
			return client.WithLogger(slog.New(slog.NewTextHandler(file, nil)))
		}
		newClient(t, c.ClientConfig(), logTo("idle"))
		newClient(t, c.ClientConfig(), logTo("tolerant"), client.WithStallTolerance(5*time.Second))
		newClient(t, c.ClientConfig(), logTo("watching")).Watch(t.Context(), "key")
		for i := range stops {
			time.Sleep(12 * time.Second)
			follower := followersOf(t, c)[i%2]
			follower.Etcd().Stop(setupTimeout)
			time.Sleep(10 * time.Second)
			must(t, follower.Start())
			must(t, follower.Ready(harnessContext(t, setupTimeout)))
		}
		for _, name := range []string{"idle", "tolerant", "watching"} {
			log, err := os.ReadFile(filepath.Join(logs, name))
			must(t, err)
			if n := strings.Count(string(log), "cannot_connect"); n > 0 {
				t.Errorf("the %s client has warned in %d of %d stops:\n%s", name, n, stops, log)
			}
		}
	})
}
