//go:build acceptance

package acceptance

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// conflictTimeout is how long a client or gateway may take to notice a conflict.
const conflictTimeout = 20 * time.Second

// warningTimeout is how long a warning may take that a restart could explain.
const warningTimeout = time.Minute

// conflictRestartAlone isolates a member and restarts it, at the same address, as a cluster of one.
func conflictRestartAlone(t *testing.T, c *cluster.Cluster, m *cluster.Member, flags ...string) {
	must(t, c.SetPeerFault(m, cluster.Fault{Drop: true}))
	m.Etcd().Kill()
	listen, err := c.Network().Listen(m.Name, cluster.ClientPort)
	must(t, err)
	peer, err := c.Network().Listen(m.Name, cluster.PeerPort)
	must(t, err)
	cmd, err := cluster.Role(c.Network(), m.Name, "etcd", append(flags, "--name", m.Name, "--unsafe-no-fsync",
		"--listen-client-urls", c.URL(listen), "--advertise-client-urls", m.Endpoint(),
		"--listen-peer-urls", c.URL(peer), "--initial-advertise-peer-urls", c.URL(peer))...)
	must(t, err)
	etcd, err := cluster.Spawn(cmd, filepath.Join(t.TempDir(), "etcd.log"))
	must(t, err)
	t.Cleanup(etcd.Kill)
	_, err = m.Client().Get(harnessContext(t, setupTimeout), "key")
	must(t, err)
}

// healthPage returns the gateway's /health page, or nothing if it does not answer yet.
func (g *gatewayRun) healthPage() string {
	page, _ := getPage("http://" + g.metrics + "/health")
	return page
}

// conflictExpectWarning lets the test go on without the warning, so that it also shows where calls go.
func conflictExpectWarning(t *testing.T, cause prober.Cause, g *gatewayRun, cli *clientv3.Client) {
	t.Helper()
	var clientWarns, gatewayWarns bool
	for end := time.Now().Add(warningTimeout); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		clientWarns = slices.ContainsFunc(client.Warnings(cli), func(w client.Warning) bool { return w.Cause == cause })
		gatewayWarns = strings.Contains(g.healthPage(), "warning "+string(cause))
		if clientWarns && gatewayWarns {
			return
		}
	}
	t.Errorf("warning %s: client %t, gateway %t; the client has %+v, the gateway:\n%s", cause, clientWarns, gatewayWarns, client.Warnings(cli), g.healthPage())
}

// conflictWrites makes n concurrent writes, spread over the clients. It returns how many the member
// has answered and how many have failed.
func conflictWrites(t *testing.T, n int, m *cluster.Member, clients ...*clientv3.Client) (answered, failed int) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	var answers, failures atomic.Int32
	var writes sync.WaitGroup
	for i := range n {
		writes.Go(func() {
			if r, err := clients[i%len(clients)].Put(ctx, "key", "value"); err != nil {
				failures.Add(1)
			} else if r.Header.MemberId == m.ID() {
				answers.Add(1)
			}
		})
	}
	writes.Wait()
	return int(answers.Load()), int(failures.Load())
}

// conflictGatewayClients returns enough clients for the gateway to spread them evenly over two or three members.
func conflictGatewayClients(g *gatewayRun) (clients []*clientv3.Client) {
	cfg := g.cluster.ClientConfig()
	cfg.Endpoints = []string{g.address}
	for range 6 {
		cli := newOfficialClient(g.t, cfg)
		_, err := cli.Get(harnessContext(g.t, setupTimeout), "key", clientv3.WithSerializable())
		must(g.t, err)
		clients = append(clients, cli)
	}
	return clients
}

// The forced member keeps both IDs and leads at a higher term than the real leader (rke2#2857).
func TestConflictMajorityWinsOverAForcedCluster(t *testing.T) {
	simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		c := start(t, cluster.Config{Dir: dir})
		cli, g := newClient(t, c.ClientConfig()), gatewayStart(t, c, c.Endpoints())
		discoveryAwait(t, cli, c.Members())
		g.awaitHealthy()
		forced := followersOf(t, c)[0]
		conflictRestartAlone(t, c, forced, "--data-dir", dataDir(dir, forced), "--force-new-cluster")

		conflictExpectWarning(t, discovery.CauseMixedClusters, g, cli)
		for name, clients := range map[string][]*clientv3.Client{"client": {cli}, "gateway": conflictGatewayClients(g)} {
			if strayed, failed := conflictWrites(t, 90, forced, clients...); strayed+failed > 0 {
				t.Errorf("%s: of 90 writes, %d went to the forced member and %d failed", name, strayed, failed)
			}
		}
	})
}

// Only the rebuilt member works, although two endpoints have reported the old cluster ID (k3s#2337).
func TestConflictWithoutAMajorityIsNoWorseThanOfficial(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		dead, rebuilt := c.Members()[0], c.Members()[1]
		// The port of a dead member refuses connections, whereas the network's relay would accept them.
		port, cfg := newPathBalancer(t, c), c.ClientConfig()
		closePort := port.openTo(t, c.AdminConfig().Endpoints[0])
		cfg.Endpoints[0] = c.URL(port.address)
		cli, g := newClient(t, cfg), gatewayStart(t, c, cfg.Endpoints)
		discoveryAwait(t, cli, c.Members())
		g.awaitHealthy()
		dead.Etcd().Kill()
		closePort()
		conflictRestartAlone(t, c, rebuilt, "--data-dir", t.TempDir())
		official, reached := newOfficialClient(t, cfg), map[uint64]bool{}
		eventually(t, setupTimeout, "the official client uses both live members", func() bool {
			r, err := official.Get(t.Context(), "key", clientv3.WithSerializable())
			must(t, err)
			reached[r.Header.MemberId] = true
			return len(reached) == 2
		})

		conflictExpectWarning(t, discovery.CauseMixedClusters, g, cli)
		// The warning can precede the client's own connection to the rebuilt member.
		for range 3 {
			if answered, _ := conflictWrites(t, 2, rebuilt, cli); answered > 0 {
				break
			}
		}
		_, baseline := conflictWrites(t, 60, rebuilt, official)
		const slack = 3 // Round robin starts anew whenever the dead member's connection changes its state.
		for name, clients := range map[string][]*clientv3.Client{"client": {cli}, "gateway": conflictGatewayClients(g)} {
			if _, failed := conflictWrites(t, 60, rebuilt, clients...); failed > baseline+slack {
				t.Errorf("%s: %d of 60 writes failed, but only %d with the official client", name, failed, baseline)
			}
		}
	})
}

// conflictEjects reports whether the client finds that member unhealthy, and the two others healthy.
func conflictEjects(cli *clientv3.Client, victim *cluster.Member) bool {
	others := slices.DeleteFunc(client.Health(cli), func(m client.Member) bool { return m.State == prober.Healthy })
	return len(others) == 1 && uint64(others[0].ID) == victim.ID() && others[0].State == prober.Unhealthy
}

// advanceRaftIndex makes the cluster's next tokens name an index that a younger cluster will not reach
// during a test. etcd does not refuse such a token, but waits for the index.
func advanceRaftIndex(t *testing.T, c *cluster.Cluster) {
	admin := leaderOf(t, c).Client()
	for range 200 {
		_, err := admin.Put(t.Context(), "other", "")
		must(t, err)
	}
}

func TestConflictTokenFromBeforeARestoreIsReplaced(t *testing.T) {
	simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		c := start(t, cluster.Config{Dir: dir, Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
		b := takeBackup(t, c, dir)
		advanceRaftIndex(t, c)
		cli, g := newClient(t, c.ClientConfig()), gatewayStart(t, c, c.Endpoints())
		discoveryAwait(t, cli, c.Members())
		g.awaitHealthy()
		b.restore()

		// Only checks that work can tell a partitioned member from the others.
		deadline, victim := time.Now().Add(10*time.Second), followersOf(t, c)[0]
		must(t, c.SetPeerFault(victim, cluster.Fault{Drop: true}))
		eventually(t, time.Until(deadline), "the client ejects only the partitioned member", func() bool { return conflictEjects(cli, victim) })
		eventually(t, time.Until(deadline), "the gateway ejects only the partitioned member", func() bool {
			page := g.healthPage()
			return strings.Count(page, " healthy") == 2 && strings.Count(page, " unhealthy") == 1
		})
	})
}

// conflictProxyAddress returns a free port on the clients' own loopback address, where no shim listens.
func conflictProxyAddress(t *testing.T, c *cluster.Cluster, number int) string {
	own, err := c.Network().Listen(cluster.ClientHost, cluster.ClientPort)
	must(t, err)
	free, err := c.Network().Listen("proxy", cluster.Port(number))
	must(t, err)
	host, _, _ := net.SplitHostPort(own)
	_, port, _ := net.SplitHostPort(free)
	return net.JoinHostPort(host, port)
}

// conflictHTTP2Proxy sends each call to the next member, as a service mesh does.
func conflictHTTP2Proxy(t *testing.T, c *cluster.Cluster, address string) {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	var calls atomic.Int32
	members := c.Endpoints()
	server := &http.Server{Protocols: &protocols, Handler: &httputil.ReverseProxy{
		Transport: &http.Transport{Protocols: &protocols},
		ErrorLog:  log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(members[int(calls.Add(1))%len(members)], "://")
		},
	}}
	listener, err := net.Listen("tcp", address)
	must(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(listener) })
	t.Cleanup(func() { server.Close(); serving.Wait() })
}

func conflictGRPCProxy(t *testing.T, c *cluster.Cluster, address string) {
	discoveryProxy(t, c, 0, "--listen-addr", address, "--advertise-client-url", address, "--endpoints", strings.Join(c.Endpoints(), ","))
}

func TestConflictProxiesThatBalanceCallsAreReported(t *testing.T) {
	t.Parallel()
	for name, startProxy := range map[string]func(*testing.T, *cluster.Cluster, string){"http2": conflictHTTP2Proxy, "grpc-proxy": conflictGRPCProxy} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, cluster.Config{})
			cfg, proxies := c.ClientConfig(), []string{conflictProxyAddress(t, c, 1), conflictProxyAddress(t, c, 2)}
			for _, address := range proxies {
				startProxy(t, c, address)
				cfg.Endpoints = []string{address}
				_, err := newOfficialClient(t, cfg).Get(harnessContext(t, setupTimeout), "key")
				must(t, err)
			}
			cfg.Endpoints = proxies
			cli := newClient(t, cfg)
			conflictExpectWarning(t, discovery.CauseProxy, gatewayStart(t, c, proxies), cli)
			if _, failed := conflictWrites(t, 20, leaderOf(t, c), cli); failed > 0 {
				t.Errorf("%d of 20 writes failed", failed)
			}
		})
	}
}
