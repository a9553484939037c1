//go:build unix

package robustness

import (
	"context"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// A fault makes one member useless to clients until it is healed.
type fault struct {
	name   string
	target func(*cluster.Cluster, context.Context) (*cluster.Member, error)
	inject func(*cluster.Cluster, *cluster.Member) (heal func() error, err error)
}

var faults = []fault{
	{"follower-cut", follower, cutFromPeers},
	{"follower-frozen", follower, freeze},
	{"leader-cut", leader, cutFromPeers},
	{"leader-frozen", leader, freeze},
	{"leader-killed", leader, kill},
	{"leader-replies-lost", leader, dropReplies},
}

var leader = (*cluster.Cluster).Leader

func follower(c *cluster.Cluster, ctx context.Context) (*cluster.Member, error) {
	followers, err := c.Followers(ctx)
	if err != nil {
		return nil, err
	}
	return followers[0], nil
}

func cutFromPeers(c *cluster.Cluster, m *cluster.Member) (func() error, error) {
	heal := func() error { return c.SetPeerFault(m, cluster.Fault{}) }
	return heal, c.SetPeerFault(m, cluster.Fault{Drop: true})
}

// dropReplies lets writes be applied without an answer, so one that is resent is applied twice.
func dropReplies(c *cluster.Cluster, m *cluster.Member) (func() error, error) {
	heal := func() error { return c.SetClientFault(m, cluster.Fault{}) }
	return heal, c.Network().Set(m.Name, cluster.ClientHost, cluster.Fault{Drop: true})
}

func freeze(_ *cluster.Cluster, m *cluster.Member) (func() error, error) {
	return m.Etcd().Thaw, m.Etcd().Freeze()
}

func kill(_ *cluster.Cluster, m *cluster.Member) (func() error, error) {
	m.Etcd().Kill()
	return m.Start, nil
}
