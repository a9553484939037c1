package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
)

// Topology is how clients find the members. The zero value means [List].
type Topology string

// The topologies. All but List give clients a single endpoint, and imply [Config.StandardPorts].
const (
	List               Topology = "list"          // one endpoint per member
	DNS                Topology = "dns"           // a name with an A record per member
	Balancer           Topology = "lb"            // a round-robin TCP load balancer
	AdvertisedBalancer Topology = "lb-advertised" // every member also advertises the load balancer
	OnlyBalancer       Topology = "lb-only"       // the URLs that members advertise refuse connections
)

// Validate returns an error for an unknown topology.
func (t Topology) Validate() error {
	if t == "" || t == List || t.Shared() {
		return nil
	}
	return fmt.Errorf("topology %q: want %s, %s, %s, %s or %s", string(t), List, DNS, Balancer, AdvertisedBalancer, OnlyBalancer)
}

// Shared reports whether one endpoint stands for all members.
func (t Topology) Shared() bool { return t == DNS || t.hasBalancer() }

func (t Topology) hasBalancer() bool {
	return t == Balancer || t == AdvertisedBalancer || t == OnlyBalancer
}

// Name returns a DNS name that has an A record for each member, whatever the topology is. [SetRecords] says which
// processes can resolve it.
func (c *Cluster) Name() string { return c.name }

// Endpoints returns the URLs that clients at [ClientHost] are given.
func (c *Cluster) Endpoints() []string {
	switch {
	case c.cfg.Topology == DNS:
		return []string{c.URL(joinPort(c.name, ClientPort))}
	case c.balancer != nil:
		return []string{c.URL(c.balancer.address)}
	}
	var urls []string
	for _, m := range c.members {
		urls = append(urls, m.Endpoint())
	}
	return urls
}

// SetTargets sets the A records of [Cluster.Name] and the backends of the load balancer. The next
// connection goes to the first target, and open connections stay. Promoting, adding or removing a
// voter resets the targets to all members.
func (c *Cluster) SetTargets(members ...*Member) error {
	var ips []netip.Addr
	var backends []string
	for _, m := range members {
		address, err := netip.ParseAddrPort(m.public)
		if err != nil {
			return err
		}
		if c.cfg.Topology == DNS && Port(address.Port()) != ClientPort {
			return fmt.Errorf("topology %s: %w: each member needs port %d on its own loopback address; use Linux, and stop any etcd that listens on all addresses",
				DNS, errors.ErrUnsupported, ClientPort)
		}
		ips, backends = append(ips, address.Addr()), append(backends, m.public)
	}
	SetRecords(c.name, ips...)
	if c.balancer == nil {
		return nil
	}
	return c.balancer.setBackends(backends)
}

// setUpTopology runs before the members get their addresses and certificates, which depend on it.
func (c *Cluster) setUpTopology(ctx context.Context) (err error) {
	if err := c.cfg.Topology.Validate(); err != nil {
		return err
	}
	c.cfg.StandardPorts = c.cfg.StandardPorts || c.cfg.Topology.Shared()
	if relays, ok := c.cfg.Network.(*Relays); ok && c.cfg.StandardPorts {
		relays.useStandardPorts()
	}
	if c.cfg.Topology.hasBalancer() {
		c.balancer, err = startBalancer(ctx, c.cfg.Network, c.cfg.Dir)
	}
	return err
}

// advertisedURLs is the value of etcd's --advertise-client-urls.
func (m *Member) advertisedURLs() string {
	c := m.cluster
	switch {
	case c.cfg.Topology == AdvertisedBalancer:
		return m.Endpoint() + "," + c.URL(c.balancer.address)
	case c.cfg.Topology == OnlyBalancer:
		// Nothing listens on the lowest ports of the load balancer's address.
		return c.URL(joinPort(hostOf(c.balancer.address), Port(m.number)))
	case c.cfg.StandardPorts:
		return m.Endpoint()
	}
	return c.URL(m.listen)
}

// serverNames returns the names and addresses in the member's certificate.
func (m *Member) serverNames() ([]string, error) {
	c := m.cluster
	clientSide, err := m.network.Listen(ClientHost, ClientPort) // a load balancer or gateway runs there
	if err != nil {
		return nil, err
	}
	names := []string{c.name, hostOf(m.public), hostOf(clientSide), "localhost", "127.0.0.1"}
	if c.cfg.ServerNames != nil {
		names = c.cfg.ServerNames(names)
	}
	return append(names, hostOf(m.listen)), nil // the shim and Member.Client need this one
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

func joinPort(host string, port Port) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }
