package servershim

import (
	"strings"
	"testing"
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
