//go:build acceptance

package acceptance

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/prober"
)

// The fallback connection of a client leads to any member, so each is lost in turn.
func TestLostHostBehindALoadBalancerLeavesTheOtherMembersHealthy(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Topology: cluster.Balancer})
		var clients []*clientv3.Client
		for range c.Members() {
			cli := newClient(t, c.ClientConfig())
			discoveryAwait(t, cli, c.Members())
			clients = append(clients, cli)
		}
		for _, lost := range c.Members() {
			heal := injectFault(t, fault.HostUnreachable, c, lost)
			time.Sleep(25 * time.Second)
			for _, cli := range clients {
				for _, m := range client.Health(cli) {
					if uint64(m.ID) != lost.ID() && m.State != prober.Healthy {
						t.Fatalf("without %s, member %v is %s: %s", lost.Name, m.ID, m.State, m.Reason)
					}
				}
			}
			heal()
			for _, cli := range clients {
				discoveryAwait(t, cli, c.Members())
			}
		}
	})
}
