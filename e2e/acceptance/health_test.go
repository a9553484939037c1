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

// No member has been judged when a program asks at its start, so the read of Ready can go to the one that is cut off.
func TestNewClientIsReadyBesideAPartitionedFollower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		for _, follower := range followersOf(t, c) {
			must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
			time.Sleep(10 * time.Second)
			for range 10 {
				cli := newClient(t, c.ClientConfig())
				must(t, client.Ready(t.Context(), cli))
				cli.Close()
				time.Sleep(time.Second)
			}
			must(t, c.SetPeerFault(follower, cluster.Fault{}))
			time.Sleep(5 * time.Second)
		}
	})
}

func TestReadyDoesNotTakeARefusedTokenForALostQuorum(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := start(t, cluster.Config{Members: 1, Auth: true}).ClientConfig()
		cfg.Username, cfg.Password, cfg.Token = "", "", "expired.1"
		must(t, client.Ready(t.Context(), newClient(t, cfg)))
	})
}
