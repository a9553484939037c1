package client

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober"
)

// Member is what a client knows of one endpoint: its State ("healthy", "suspect", "unhealthy",
// "excluded" or "unknown"), since when and why, and whether it leads.
type Member = prober.Member

// Health returns what the client knows of its endpoints, in the order of their addresses. It asks
// no member. It is empty for a client that was made without [New] or [DialOptions], or is closed.
func Health(cli *clientv3.Client) []Member {
	ctx, cancel := context.WithTimeout(cli.Ctx(), time.Second)
	defer cancel()
	s := picker.Snapshot(ctx, cli.ActiveConnection())
	if s == nil {
		return nil
	}
	return slices.Clone(s.Members)
}

// Metrics are to be registered once, for all clients of the process:
//
//	prometheus.MustRegister(client.Metrics()...)
func Metrics() []prometheus.Collector { return picker.Metrics() }
