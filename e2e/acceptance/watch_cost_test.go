//go:build acceptance

package acceptance

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The official client sends nothing on a quiet stream, and etcd then needs 7% of a core for 3,000 of them. It needs 13%
// more for 1,000 messages a second. So a quarter more than the official client's load is 8,000 messages a minute.
func TestQuietStreamsCostEtcdFewMessagesWhileNothingIsWritten(t *testing.T) {
	const streams, maxPerMinute = 3000, 8000
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		cli := newComparedClient(t, c.ClientConfig())
		for range streams {
			watcher := clientv3.NewWatcher(cli) // Each has a stream of its own.
			defer watcher.Close()
			watcher.Watch(t.Context(), "quiet")
		}
		time.Sleep(15 * time.Second) // New streams may ask more often.
		before := sumOfMetric(t, c, "grpc_server_msg_received_total")
		time.Sleep(time.Minute)
		received := sumOfMetric(t, c, "grpc_server_msg_received_total") - before
		if t.Logf("with %d quiet streams, etcd receives %d messages a minute", streams, received); received > maxPerMinute {
			t.Errorf("want at most %d", maxPerMinute)
		}
	})
}
