package client_test

import (
	"log"
	"log/slog"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
)

// captureDefaultLog takes the place of standard error. The default logger keeps its level.
func captureDefaultLog(t *testing.T) *logLines {
	lines, before, writer, flags := &logLines{}, slog.Default(), log.Writer(), log.Flags()
	slog.SetDefault(slog.New(slog.NewTextHandler(lines, nil)))
	t.Cleanup(func() {
		slog.SetDefault(before)
		log.SetOutput(writer)
		log.SetFlags(flags)
	})
	return lines
}

func TestStartOnAHealthyClusterIsLoggedOnlyToAGivenLogger(t *testing.T) {
	members := []string{"m1:2379", "m2:2379", "m3:2379"}
	for name, tt := range map[string]struct {
		endpoints  []string
		givesLog   bool
		healthy    int
		discovered int
	}{
		"list":                  {endpoints: members},
		"discovery":             {endpoints: members[:1]},
		"list with logger":      {endpoints: members, givesLog: true, healthy: 3},
		"discovery with logger": {endpoints: members[:1], givesLog: true, healthy: 3, discovered: 1},
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				n.advertise("http://m#:2379")
				lines := captureDefaultLog(t)
				options := []client.Option{client.WithDialer(n.Dial)}
				if len(tt.endpoints) == 1 {
					options = append(options, client.WithDiscovery())
				}
				if tt.givesLog {
					options = append(options, client.WithLogger(slog.Default()))
				}
				cli, err := client.New(clientv3.Config{Endpoints: tt.endpoints, Logger: zap.NewNop()}, options...)
				if err != nil {
					t.Fatal(err)
				}
				defer cli.Close()
				client.Changes(t.Context(), cli)
				time.Sleep(5 * time.Second)
				start := lines.take()
				text := strings.Join(start, "")
				if strings.Count(text, "member_healthy") != tt.healthy || len(start) != tt.healthy+tt.discovered {
					t.Errorf("want %d lines of healthy members and %d of discovery:\n%s", tt.healthy, tt.discovered, text)
				}

				n.Set(func() { n.Members[2].Lost = true })
				time.Sleep(5 * time.Second)
				n.Set(func() { n.Members[2].Lost = false })
				time.Sleep(5 * time.Second)
				if text := strings.Join(lines.take(), ""); !strings.Contains(text, "member_unhealthy") || !strings.Contains(text, "member_healthy") {
					t.Errorf("want the loss of a member and its return:\n%s", text)
				}
			})
		})
	}
}
