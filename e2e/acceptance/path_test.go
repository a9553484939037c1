//go:build acceptance

package acceptance

import (
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// pathClients returns our client and an official one behind a gateway, by name. It waits until both have
// found what is behind the endpoint, because until then they use it as it is.
func pathClients(t *testing.T, c *cluster.Cluster, cfg clientv3.Config, b *pathBalancer) (map[string]*clientv3.Client, *gatewayRun) {
	cfg.Endpoints = []string{c.URL(b.address)}
	library, g := newClient(t, cfg), gatewayStart(t, c, cfg.Endpoints)
	discoveryAwait(t, library, c.Members())
	eventually(t, setupTimeout, "the gateway warns or uses three members", func() bool {
		page := g.healthPage()
		return strings.Contains(page, "warning ") || strings.Count(page, " healthy") == 3
	})
	cfg.Endpoints = []string{c.URL(g.address)}
	return map[string]*clientv3.Client{"library": library, "gateway": newOfficialClient(t, cfg)}, g
}

func pathPut(t *testing.T, cli *clientv3.Client, key string, timeout time.Duration) error {
	_, err := cli.Put(harnessContext(t, timeout), key, "")
	return err
}

// pathWritesIn returns how often a key was written in the cluster.
func pathWritesIn(t *testing.T, c *cluster.Cluster, key string) int64 {
	r, err := c.Members()[0].Client().Get(harnessContext(t, setupTimeout), key)
	must(t, err)
	if len(r.Kvs) == 0 {
		return 0
	}
	return r.Kvs[0].Version
}

// pathExpectWrites makes 20 writes with each client, and expects all of them in the cluster.
func pathExpectWrites(t *testing.T, c *cluster.Cluster, clients map[string]*clientv3.Client) {
	t.Helper()
	for name, cli := range clients {
		var err error
		for i := 0; i < 20 && err == nil; i++ {
			err = pathPut(t, cli, name, 10*time.Second)
		}
		if n := pathWritesIn(t, c, name); n != 20 || err != nil {
			t.Errorf("%s: %d of 20 writes reached the cluster behind the load balancer (%v)", name, n, err)
		}
	}
}

// pathRemoteSite is a network whose members advertise the addresses of their twins at the local site.
type pathRemoteSite struct {
	cluster.Network
	local cluster.Network
}

func (s pathRemoteSite) Dial(from, to string, port cluster.Port) (string, error) {
	if from == cluster.ClientHost {
		return s.local.Dial(from, to, port)
	}
	return s.Network.Dial(from, to, port)
}

// etcd derives its IDs from the peer URLs and the token, so two sites with one manifest have the same.
func TestPathAvoidsATwinAtTheAdvertisedURLs(t *testing.T) {
	t.Parallel()
	manifest := cluster.Config{EtcdFlags: []string{"--initial-cluster-token=manifest"}}
	local := start(t, manifest)
	manifest.Network = pathRemoteSite{cluster.NewRelays(), local.Network()}
	t.Cleanup(func() { must(t, manifest.Network.Close()) })
	remote := start(t, manifest)
	if local.Members()[0].ID() != remote.Members()[0].ID() {
		t.Fatal("the sites have different IDs, so the test shows nothing")
	}
	b := newPathBalancer(t, local)
	b.open(t, remote)
	clients, _ := pathClients(t, remote, remote.ClientConfig(), b)
	pathExpectWrites(t, remote, clients)
}

func TestPathFollowsALoadBalancerToANewCluster(t *testing.T) {
	simulate(t, func(t *testing.T) {
		old, next := start(t, cluster.Config{}), start(t, cluster.Config{})
		b, cfg := newPathBalancer(t, old), old.ClientConfig()
		stop := b.open(t, old)
		clients, _ := pathClients(t, old, cfg, b)
		for _, cli := range clients {
			must(t, pathPut(t, cli, "before", setupTimeout))
		}

		stop()
		cfg.Endpoints = []string{old.URL(b.address)}
		clients["created during"] = newClient(t, cfg)
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			for name, cli := range clients {
				_ = pathPut(t, cli, name, 200*time.Millisecond) // The old cluster's count shows a success.
			}
		}
		b.open(t, next)
		clients["created after"] = newClient(t, cfg)
		for _, name := range slices.Sorted(maps.Keys(clients)) {
			written := 0
			eventually(t, conflictTimeout, name+" makes 20 more writes", func() bool {
				if pathPut(t, clients[name], name, time.Second) == nil {
					written++
				}
				return written == 20
			})
			if n := pathWritesIn(t, old, name); n > 0 {
				t.Errorf("%s: the old cluster took %d writes after the load balancer had closed", name, n)
			}
		}
		if !t.Failed() {
			discoveryAwait(t, clients["library"], next.Members())
		}
	})
}

// Only the load balancer's certificate names an etcd user, so a write that bypasses it fails.
func TestPathKeepsALoadBalancerThatTerminatesTLS(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{TLS: true, Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
		b, cfg := newPathBalancer(t, c), c.ClientConfig()
		b.terminateTLS(t, c)
		b.open(t, c)
		cfg.Endpoints, cfg.Username, cfg.Password = []string{c.URL(b.address)}, "", ""
		clients, g := pathClients(t, c, cfg, b)
		clients["official"] = newOfficialClient(t, cfg)

		cfg.TLS = cfg.TLS.Clone()
		cfg.TLS.Certificates = nil
		anonymous := newClient(t, cfg)
		discoveryAwait(t, anonymous, c.Members())
		clients["library without a certificate"] = anonymous
		cfg.Endpoints = []string{c.URL(g.address)}
		clients["gateway without a certificate"] = newOfficialClient(t, cfg)
		pathExpectWrites(t, c, clients)
	})
}

func TestPathOfOneClientDoesNotMoveAnother(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}}
		home, other := start(t, cfg), start(t, cfg)
		advanceRaftIndex(t, other)
		stays, moves := newClient(t, home.ClientConfig()), newClient(t, home.ClientConfig())
		discoveryAwait(t, stays, home.Members())
		// The login of an earlier test with the same addresses can have been tried first.
		refusals := func(m *cluster.Member) int { return strings.Count(m.Etcd().Output(), "invalid auth token") }
		before := make(map[*cluster.Member]int)
		for _, m := range home.Members() {
			before[m] = refusals(m)
		}
		moves.SetEndpoints(other.Endpoints()...)
		discoveryAwait(t, moves, other.Members())
		must(t, pathPut(t, moves, "key", setupTimeout))

		victim := followersOf(t, home)[0]
		must(t, home.SetPeerFault(victim, cluster.Fault{Drop: true}))
		eventually(t, conflictTimeout, "only the partitioned member is ejected", func() bool { return conflictEjects(stays, victim) })
		// The other cluster's log shows nothing, because clientv3 itself tries its old token there.
		for _, m := range home.Members() {
			if n := refusals(m) - before[m]; n > 0 {
				t.Errorf("%s got %d calls with a token that its cluster has not issued", m.Name, n)
			}
		}
	})
}

func TestPathFailsOverThroughTheLoadBalancer(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Topology: cluster.Balancer, Shims: 3})
		var mu sync.Mutex
		dialed := map[string]bool{}
		discoveryCutWatch(t, c, newClient(t, c.ClientConfig(), client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			mu.Lock()
			dialed[address] = true
			mu.Unlock()
			return dialTCP(ctx, address)
		})))
		mu.Lock()
		defer mu.Unlock()
		if slices.ContainsFunc(c.Members(), func(m *cluster.Member) bool {
			return dialed[strings.TrimPrefix(m.Endpoint(), "http://")] || dialed[m.ShimAddress()]
		}) {
			t.Errorf("the client was given %v, but dialed %v", c.Endpoints(), slices.Sorted(maps.Keys(dialed)))
		}
	})
}
