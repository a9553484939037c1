package partitiontest

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// Host stands for the machine of one instance of an application. It has its own network path to the
// cluster, so that its clients can be cut off while all others keep working.
type Host struct {
	c         *Cluster
	name      string
	endpoints []string
	routes    map[string]string // from the public address of a member or shim to this host's relay
	isolated  bool
}

// NewHost adds a separate host for clients to the test network. Create a client from [Host.Config], and call
// [Host.Isolate] to partition it from the cluster.
func (c *Cluster) NewHost() *Host {
	c.t.Helper()
	h := &Host{c: c, name: fmt.Sprint("host", len(c.hosts)+1), routes: map[string]string{}}
	for _, m := range c.members {
		h.endpoints = append(h.endpoints, c.cluster.URL(h.addRoute(m, cluster.ClientPort)))
		h.addRoute(m, cluster.ShimPort)
	}
	c.hosts = append(c.hosts, h)
	return h
}

// String returns the host's name, such as "host1".
func (h *Host) String() string { return h.name }

// Config is [Cluster.Config] for a client on this host. Keep its DialOptions: without them, connections to
// addresses that the client discovers, such as those of shims or from AutoSyncInterval, are not cut.
func (h *Host) Config() clientv3.Config {
	cfg := h.c.Config()
	cfg.Endpoints = slices.Clone(h.endpoints)
	cfg.DialOptions = append(cfg.DialOptions, grpc.WithContextDialer(h.dial))
	return cfg
}

// Isolate cuts the host off from all members and shims. Its connections stay open, but carry nothing.
func (h *Host) Isolate() {
	h.c.t.Helper()
	h.c.t.Logf("isolating %s", h)
	h.setIsolated(true)
}

// Heal ends the host's isolation. It does not wait until the host's clients have reconnected.
func (h *Host) Heal() {
	h.c.t.Helper()
	if h.isolated {
		h.c.t.Logf("healing %s", h)
		h.setIsolated(false)
	}
}

func (h *Host) setIsolated(isolated bool) {
	h.c.t.Helper()
	h.isolated = isolated
	network, fault := h.c.cluster.Network(), cluster.Fault{Drop: isolated}
	for _, m := range h.c.members {
		h.c.check("change the network", network.Set(h.name, m.member.Name, fault))
		h.c.check("change the network", network.Set(m.member.Name, h.name, fault))
	}
}

// addRoute opens the host's relay to a port of a member, and returns its address.
func (h *Host) addRoute(m *Member, port cluster.Port) string {
	h.c.t.Helper()
	network := h.c.cluster.Network()
	public, err := network.Dial(cluster.ClientHost, m.member.Name, port)
	h.c.check("find the address of "+m.String(), err)
	h.routes[public], err = network.Dial(h.name, m.member.Name, port)
	h.c.check("connect "+h.name+" to "+m.String(), err)
	return h.routes[public]
}

func (h *Host) dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", cmp.Or(h.routes[address], address))
}
