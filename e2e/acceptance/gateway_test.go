//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// gatewayMetricsPort is mapped to a free port by the cluster's network.
const gatewayMetricsPort cluster.Port = 23791

// gatewayRun is a gateway process in front of a cluster.
type gatewayRun struct {
	*cluster.Process
	t                *testing.T
	cluster          *cluster.Cluster
	address, metrics string
}

func gatewayStart(t *testing.T, c *cluster.Cluster, endpoints []string, flags ...string) *gatewayRun {
	t.Helper()
	metrics, err := c.Network().Listen(cluster.ClientHost, gatewayMetricsPort)
	must(t, err)
	flags = slices.Concat(c.ClientFlags(), flags, []string{"--metrics-listen", metrics})
	process, address, err := cluster.Gateway(t.Context(), c.Network(), cluster.ClientHost, "shim", endpoints, filepath.Join(t.TempDir(), "gateway.log"), flags...)
	must(t, err)
	t.Cleanup(func() {
		process.Kill()
		if strings.Contains(process.Output(), cluster.AppPassword) {
			t.Error("the password is in the log")
		}
		if t.Failed() {
			t.Log(process.Output())
		}
	})
	// The gateway relays the connection that has found it listening. If that dial met the test's first fault, its
	// member would come last for --retry-delay.
	time.Sleep(20 * time.Millisecond)
	return &gatewayRun{process, t, c, address, metrics}
}

// await waits until a page of the gateway contains the text so many times.
func (g *gatewayRun) await(page, text string, times int) {
	g.t.Helper()
	eventually(g.t, setupTimeout, fmt.Sprintf("%s has %q %d times", page, text, times), func() bool {
		body, err := getPage("http://" + g.metrics + page)
		return err == nil && strings.Count(body, text) == times
	})
}

func (g *gatewayRun) awaitHealthy() { g.t.Helper(); g.await("/health", " healthy", 3) }

func (g *gatewayRun) awaitWarning(cause string) {
	g.t.Helper()
	g.await("/health", "warning "+cause+": ", 1)
	g.await("/metrics", `quorumwise_gateway_unprotected{cause="`+cause+`"} 1`, 1)
	if n := strings.Count(g.Output(), cause); n != 1 {
		g.t.Errorf("%s is logged %d times, want once", cause, n)
	}
}

// requireEjection fails a test that has shown nothing because the fault was tolerated.
func (g *gatewayRun) requireEjection() {
	if !strings.Contains(g.Output(), "member is unhealthy") {
		g.t.Error("no member was ejected")
	}
}

// connect returns an official client behind the gateway, and the ID of its member.
func (g *gatewayRun) connect() (*clientv3.Client, uint64) {
	g.t.Helper()
	cfg := g.cluster.ClientConfig()
	cfg.Endpoints = []string{g.cluster.URL(g.address)}
	cli := newOfficialClient(g.t, cfg)
	resp, err := cli.Get(harnessContext(g.t, setupTimeout), "key")
	must(g.t, err)
	return cli, resp.Header.MemberId
}

// connectTo adds clients until spreading puts one at the member.
func (g *gatewayRun) connectTo(m *cluster.Member) *clientv3.Client {
	g.t.Helper()
	for range 20 {
		if cli, id := g.connect(); id == m.ID() {
			return cli
		}
	}
	g.t.Fatalf("no client reaches %s", m.Name)
	return nil
}

// gatewayWatchSilence cuts off the follower of a client while the leader takes writes. It checks
// that the client's watch gets each of them in order, and returns its longest silence.
func gatewayWatchSilence(t *testing.T, c *cluster.Cluster, cli *clientv3.Client, follower *cluster.Member, cut time.Duration) (longest time.Duration) {
	var writing sync.WaitGroup
	defer writing.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), setupTimeout)
	defer cancel()
	writer, events := leaderOf(t, c).Client(), cli.Watch(ctx, "beat")
	writing.Go(func() {
		for clock.Sleep(ctx, 20*time.Millisecond) {
			writer.Put(ctx, "beat", "") // A failed write shows as silence.
		}
	})
	var version int64
	receive := func() {
		resp := <-events
		if len(resp.Events) == 0 {
			t.Fatalf("the watch ended: %v, %v", resp.Err(), ctx.Err())
		}
		for _, e := range resp.Events {
			if version != 0 && e.Kv.Version != version+1 {
				t.Fatalf("version %d follows %d", e.Kv.Version, version)
			}
			version = e.Kv.Version
		}
	}
	receive()
	must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
	writing.Go(func() {
		clock.Sleep(ctx, cut)
		if err := c.SetPeerFault(follower, cluster.Fault{}); err != nil {
			t.Error(err)
		}
	})
	for end := time.Now().Add(cut); time.Now().Before(end); {
		waiting := time.Now()
		receive()
		longest = max(longest, time.Since(waiting))
	}
	return longest.Round(10 * time.Millisecond)
}

// relayCut outlasts the relay's failover, in which a busy connection is held for etcd's request timeout.
const relayCut = etcdRequestTimeout + 2500*time.Millisecond

// With -v and -real, and without -short, this prints medians of five cuts.
func TestGatewayFailsOverBehindOneEndpoint(t *testing.T) {
	t.Parallel()
	runs, limit := 5, etcdRequestTimeout+time.Second
	if avoidsWaiting() {
		runs, limit = 1, etcdRequestTimeout+2*time.Second // A single run on a shared machine is noisy.
	}
	for name, cfg := range map[string]cluster.Config{
		"dns":             {Topology: cluster.DNS},
		"lb":              {Topology: cluster.Balancer},
		"lb-advertised":   {Topology: cluster.AdvertisedBalancer, TLS: true, Auth: true},
		"member-password": {Auth: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cfg)
				var silences []time.Duration
				for range runs {
					follower := followersOf(t, c)[0]
					must(t, follower.Ready(harnessContext(t, setupTimeout)))
					endpoints, flags := c.Endpoints(), []string(nil)
					if !cfg.Topology.Shared() {
						endpoints = []string{follower.Endpoint()}
					}
					if cfg.Topology != cluster.DNS {
						flags = []string{"--cluster"}
					}
					g := gatewayStart(t, c, endpoints, flags...)
					g.awaitHealthy()
					g.await("/health", "warning", 0)
					silences = append(silences, gatewayWatchSilence(t, c, g.connectTo(follower), follower, relayCut))
					g.Kill()
				}
				slices.Sort(silences)
				median := silences[runs/2]
				t.Logf("longest watch silence: median %v of %v", median, silences)
				if median >= limit {
					t.Errorf("want under %v", limit)
				}
			})
		})
	}
}

func TestGatewayFollowsAMemberReplacement(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Topology: cluster.DNS})
		g := gatewayStart(t, c, c.Endpoints())
		g.awaitHealthy()
		ctx, old := harnessContext(t, setupTimeout), followersOf(t, c)[0]
		added, err := c.Add(ctx, false)
		must(t, err)
		must(t, c.Remove(ctx, old))
		g.await("/health", strings.TrimPrefix(old.Endpoint(), "http://"), 0)
		g.awaitHealthy()
		g.connectTo(added)
	})
}

func TestGatewayReportsThatItCannotProtect(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Topology: cluster.OnlyBalancer})
		for flag, cause := range map[string]string{"--no-discovery=false": "members_unreachable", "--no-discovery": "single_endpoint"} {
			g := gatewayStart(t, c, c.Endpoints(), flag)
			g.awaitWarning(cause)
			g.connect()
			g.Kill()
		}
	})
}

func TestGatewayFindsTheLeaderWithALoginOrWarns(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Auth: true})
		for range 9 {
			g := gatewayStart(t, c, c.Endpoints(), "--prefer=leader")
			cli, id := g.connect()
			if leader := leaderOf(t, c).ID(); id != leader {
				t.Errorf("the client is at %x, and %x leads", id, leader)
			}
			cli.Close()
			g.Kill()
		}
		gatewayStart(t, c, c.Endpoints(), "--prefer=leader", "--user=").awaitWarning("leader_unknown")
	})
}

func TestGatewaySpreadsAndLimitsConnections(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		g := gatewayStart(t, c, c.Endpoints(), "--max-connections=90")
		g.awaitHealthy()
		for range 100 {
			conn, err := dialTCP(t.Context(), g.address)
			must(t, err)
			defer conn.Close()
		}
		g.await("/metrics", "\nquorumwise_gateway_refused_connections_total 10\n", 1)
		for _, m := range c.Members() {
			g.await("/metrics", `quorumwise_gateway_connections{endpoint="`+strings.TrimPrefix(m.Endpoint(), "http://")+`"} 30`, 1)
		}
	})
}

func TestGatewayFailsNoWriteAtASlowLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3, SlowDisks: true, ElectionTimeout: 3 * time.Second})
		g := gatewayStart(t, c, c.Endpoints(), "--prefer=leader")
		g.awaitHealthy()
		leader := leaderOf(t, c)
		cli, ctx := g.connectTo(leader), harnessContext(t, setupTimeout)
		must(t, leader.SlowDisk(500*time.Millisecond))
		var writers sync.WaitGroup
		for range 16 {
			time.Sleep(50 * time.Millisecond) // Staggered writes keep the disk busy.
			writers.Go(func() {
				for end := time.Now().Add(5 * time.Second); time.Now().Before(end); {
					if _, err := cli.Put(ctx, "key", "value"); err != nil {
						t.Error(err)
					}
				}
			})
		}
		writers.Wait()
	})
}

func TestGatewayLetsADownloadFinishOnASlowLink(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		ctx, follower := harnessContext(t, setupTimeout), followersOf(t, c)[0]
		for _, key := range []string{"a", "b"} {
			_, err := follower.Client().Put(ctx, key, strings.Repeat("x", 1<<20))
			must(t, err)
		}
		g := gatewayStart(t, c, append([]string{follower.Endpoint()}, c.Endpoints()...), "--prefer=first")
		g.awaitHealthy()
		cli := g.connectTo(follower)
		for _, m := range c.Members() {
			must(t, c.SetClientFault(m, cluster.Fault{BitsPerSecond: 2_000_000}))
		}
		snapshot, err := cli.SnapshotWithVersion(ctx)
		must(t, err)
		defer snapshot.Snapshot.Close()
		// The simulated link does not queue checks for long enough, so a short partition causes the ejection.
		must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
		heal := time.AfterFunc(2*time.Second, func() { c.SetPeerFault(follower, cluster.Fault{}) })
		defer heal.Stop()
		defer g.requireEjection()
		if n, err := io.Copy(io.Discard, snapshot.Snapshot); err != nil || n < 2<<20 {
			t.Errorf("received %d bytes of the snapshot: %v", n, err)
		}
	})
}

func TestGatewayFailsOverToADrainingMember(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Shims: 3, ShimFlags: []string{"--drain-time=1m"}})
	g := gatewayStart(t, c, c.Endpoints())
	g.awaitHealthy()
	followers := followersOf(t, c)
	for _, m := range []*cluster.Member{leaderOf(t, c), followers[1]} {
		m.Shim().Signal(syscall.SIGTERM)
	}
	g.await("/health", " excluded", 2)
	silence := gatewayWatchSilence(t, c, g.connectTo(followers[0]), followers[0], relayCut)
	t.Logf("longest watch silence: %v", silence)
	if limit := etcdRequestTimeout + 2*time.Second; silence >= limit {
		t.Errorf("want under %v", limit)
	}
}

// This is the remedy that docs/gateway.md gives for quiet watches.
func TestGatewayKeepsAQuietWatchWithProgressNotifications(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{EtcdFlags: []string{"--watch-progress-notify-interval=100ms"}})
		g := gatewayStart(t, c, c.Endpoints())
		g.awaitHealthy()
		ctx, follower, writer := harnessContext(t, setupTimeout), followersOf(t, c)[0], leaderOf(t, c).Client()
		events := g.connectTo(follower).Watch(ctx, "quiet", clientv3.WithProgressNotify())
		next := func() clientv3.WatchResponse {
			resp := <-events
			must(t, errors.Join(resp.Err(), ctx.Err()))
			return resp
		}
		var revision int64
		for range 5 {
			resp, err := writer.Put(ctx, "other", "")
			must(t, err)
			revision = resp.Header.Revision
		}
		for next().Header.Revision < revision {
		}
		_, err := writer.Compact(ctx, revision)
		must(t, err)
		must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
		_, err = writer.Put(ctx, "quiet", "")
		must(t, err)
		for len(next().Events) == 0 {
		}
	})
}
