//go:build acceptance

package acceptance

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The tests of package client cover longer pauses and the metrics, in virtual time.
func TestHealthOfAnIdleClientShowsFrozenMembers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		cli := newClient(t, c.ClientConfig())
		discoveryAwait(t, cli, c.Members())
		time.Sleep(6 * time.Second)
		for _, m := range c.Members() {
			must(t, m.Etcd().Freeze())
			defer m.Etcd().Thaw()
		}
		time.Sleep(9 * time.Second)
		for _, m := range client.Health(cli) {
			if m.State != "unknown" {
				t.Errorf("%s is %s", m.Endpoint, m.State)
			}
		}
	})
}
