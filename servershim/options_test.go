package servershim

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

func TestBadSettingsNameTheirFlag(t *testing.T) {
	for want, cfg := range map[string]Config{
		`--allow-drain "root"`:    {AllowDrain: "root"},
		"--peer-shims":            {PeerShims: "a:2378,b:port"},
		"--max-connections -1":    {MaxConnections: -1},
		"--max-connections 10001": {MaxConnections: 10_001},
		"--etcd-metrics-url":      {EtcdMetricsURL: "ftp://a"},
	} {
		cfg.EtcdEndpoint, cfg.Listen = "127.0.0.1:1", "no port"
		if err := Serve(t.Context(), cfg); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want an error about %s", err, want)
		}
	}
}

func TestServeRegistersItsMetricsBesideThoseOfTheProgram(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector())
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	cfg := Config{EtcdEndpoint: "127.0.0.1:1", Listen: "127.0.0.1:0", Registerer: registry, Logger: slog.New(slog.DiscardHandler)}
	_ = Serve(ctx, cfg) // The server may have been stopped before it has begun to serve.
	for _, name := range []string{"quorumshim_quorum", "quorumshim_connections"} {
		if count, err := testutil.GatherAndCount(registry, name); count == 0 || err != nil {
			t.Errorf("the registry has %d series of %s: %v", count, name, err)
		}
	}
}
