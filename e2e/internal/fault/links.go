package fault

import (
	"errors"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// Directions selects some of a member's links. Its clients are those at [cluster.ClientHost].
type Directions int

// The directions of a member's packets.
const (
	FromPeers Directions = 1 << iota
	ToPeers
	FromClients
	ToClients

	Peers   = FromPeers | ToPeers
	Clients = FromClients | ToClients
)

// Link is one direction between two hosts.
type Link struct{ From, To string }

// BothWays returns the two links between two hosts.
func BothWays(a, b string) []Link { return []Link{{a, b}, {b, a}} }

func (d Directions) links(c *cluster.Cluster, m *cluster.Member) (links []Link) {
	add := func(direction Directions, from, to string) {
		if d&direction != 0 {
			links = append(links, Link{from, to})
		}
	}
	for _, peer := range c.Members() {
		if peer != m {
			add(FromPeers, peer.Name, m.Name)
			add(ToPeers, m.Name, peer.Name)
		}
	}
	add(FromClients, cluster.ClientHost, m.Name)
	add(ToClients, m.Name, cluster.ClientHost)
	return links
}

// OnLinks returns an injector that applies f, such as a delay, to some of the member's links.
func OnLinks(d Directions, f cluster.Fault) Injector {
	return func(c *cluster.Cluster, m *cluster.Member) (func() error, error) {
		return SetLinks(c.Network(), d.links(c, m), f)
	}
}

// SetLinks applies f to the links, and returns the function that heals them.
func SetLinks(n cluster.Network, links []Link, f cluster.Fault) (heal func() error, err error) {
	set := func(f cluster.Fault) error {
		var errs []error
		for _, l := range links {
			errs = append(errs, n.Set(l.From, l.To, f))
		}
		return errors.Join(errs...)
	}
	return func() error { return set(cluster.Fault{}) }, set(f)
}
