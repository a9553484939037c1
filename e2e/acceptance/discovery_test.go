//go:build acceptance

package acceptance

import (
	"context"
	"flag"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

var discoveryEtcd = flag.String("discovery-etcd", "", "etcd binary for the discovery tests (default: the built-in one)")

func discoveryStart(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	t.Helper()
	cfg.Etcd = []string{*discoveryEtcd}
	return start(t, cfg)
}

// discoveryAwait waits until the client knows exactly these members as healthy, and the leader.
func discoveryAwait(t *testing.T, cli *clientv3.Client, members []*cluster.Member) {
	t.Helper()
	eventually(t, setupTimeout, "all members are discovered", func() bool {
		healthy := slices.DeleteFunc(client.Health(cli), func(m client.Member) bool {
			return m.State != prober.Healthy || discoveryMember(members, uint64(m.ID)) == nil
		})
		return len(healthy) == len(members) && slices.ContainsFunc(healthy, func(m client.Member) bool { return m.Leads })
	})
}

func discoveryMember(members []*cluster.Member, id uint64) *cluster.Member {
	if i := slices.IndexFunc(members, func(m *cluster.Member) bool { return m.ID() == id }); i >= 0 {
		return members[i]
	}
	return nil
}

func discoveryAwaitWarning(t *testing.T, cli *clientv3.Client, cause prober.Cause) {
	t.Helper()
	eventually(t, setupTimeout, "the warning "+string(cause), func() bool {
		return slices.ContainsFunc(client.Warnings(cli), func(w client.Warning) bool { return w.Cause == cause && w.Remedy != "" })
	})
}

// discoveryCalls counts the calls of a method that all members have received.
func discoveryCalls(t *testing.T, c *cluster.Cluster, method string) (sum float64) {
	t.Helper()
	for _, m := range c.Members() {
		n, err := m.Metric(t.Context(), "grpc_server_started_total", fmt.Sprintf("grpc_method=%q", method))
		must(t, err)
		sum += n
	}
	return sum
}

// discoveryRoundTrip writes a key and waits for exactly that event. It returns the members that
// answered the write and the watch.
func discoveryRoundTrip(ctx context.Context, t *testing.T, cli *clientv3.Client, events clientv3.WatchChan) (writer, watcher uint64) {
	t.Helper()
	written, err := cli.Put(ctx, "key", "value")
	must(t, err)
	got := <-events
	if len(got.Events) != 1 || got.Events[0].Kv.ModRevision != written.Header.Revision {
		t.Fatalf("got the events %v (%v), want revision %d", got.Events, got.Err(), written.Header.Revision)
	}
	return written.Header.MemberId, got.Header.MemberId
}

// discoveryCutWatch cuts off the follower that serves a watch, which starts before discovery has
// finished. The member stays cut off, so the test passes only with a failover. It logs the longest
// silence, which is a figure and no assertion, because tests share the machine.
func discoveryCutWatch(t *testing.T, c *cluster.Cluster, cli *clientv3.Client) {
	ctx := harnessContext(t, setupTimeout)
	events := cli.Watch(ctx, "key", clientv3.WithCreatedNotify())
	<-events
	discoveryAwait(t, cli, c.Members())
	var victim *cluster.Member
	for victim == nil || victim == leaderOf(t, c) {
		if victim != nil {
			must(t, c.Transfer(ctx, followersOf(t, c)[0]))
		}
		leader := membership.ID(leaderOf(t, c).ID())
		eventually(t, setupTimeout, "writes go to the leader, and its election no longer excuses a member", func() bool {
			writer, _ := discoveryRoundTrip(ctx, t, cli, events)
			known := picker.Snapshot(ctx, cli.ActiveConnection()).Leader
			return membership.ID(writer) == leader && known.ID == leader && time.Since(known.Since) > time.Second
		})
		var watcher uint64
		var since time.Time
		eventually(t, setupTimeout, "the watch has come to rest after discovery", func() bool {
			if _, at := discoveryRoundTrip(ctx, t, cli, events); at != watcher {
				watcher, since = at, time.Now()
			}
			return time.Since(since) > 500*time.Millisecond
		})
		victim = discoveryMember(c.Members(), watcher)
	}
	leader, duration := leaderOf(t, c), 8*time.Second
	if avoidsWaiting() {
		duration = 2 * time.Second
	}
	ctx = harnessContext(t, duration+5*time.Second)
	must(t, c.SetPeerFault(victim, cluster.Fault{Drop: true}))
	var silence time.Duration
	writes := 0
	for last, end := time.Now(), time.Now().Add(duration); last.Before(end); writes++ {
		time.Sleep(20 * time.Millisecond)
		if writer, _ := discoveryRoundTrip(ctx, t, cli, events); writer != leader.ID() {
			t.Fatalf("a write went to member %x, but %x leads", writer, leader.ID())
		}
		silence, last = max(silence, time.Since(last)), time.Now()
	}
	t.Logf("%s: longest watch silence %d ms; all %d writes at the leader and delivered", t.Name(), silence.Milliseconds(), writes)
	if warnings := client.Warnings(cli); len(warnings) > 0 {
		t.Errorf("a protected client warns: %+v", warnings)
	}
}

// The clusters have mutual TLS, passwords and no shims, which is the hardest case.
func TestDiscoveryProtectsOneEndpoint(t *testing.T) {
	t.Parallel()
	for _, topology := range []cluster.Topology{cluster.DNS, cluster.Balancer, cluster.AdvertisedBalancer, cluster.OnlyBalancer} {
		t.Run(string(topology), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := discoveryStart(t, cluster.Config{Topology: topology, TLS: true, Auth: true})
				cfg := c.ClientConfig()
				if topology == cluster.AdvertisedBalancer {
					cfg.AutoSyncInterval = 500 * time.Millisecond
				}
				cli := newClient(t, cfg)
				eventually(t, setupTimeout, "AutoSync has run", func() bool { return cfg.AutoSyncInterval == 0 || len(cli.Endpoints()) > 1 })
				discoveryCutWatch(t, c, cli)
			})
		})
	}
	t.Run("one-member", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			c := discoveryStart(t, cluster.Config{TLS: true, Auth: true})
			follower, cfg := followersOf(t, c)[0], c.ClientConfig()
			cfg.Endpoints = []string{follower.Endpoint()}
			plain := newClient(t, cfg)
			discoveryAwaitWarning(t, plain, discovery.CauseSingleEndpoint)
			if resp, err := plain.Put(t.Context(), "other", "value"); err != nil || resp.Header.MemberId != follower.ID() {
				t.Errorf("without the option, a write to member %x gave %v, %v", follower.ID(), resp, err)
			}
			discoveryCutWatch(t, c, newClient(t, cfg, client.WithDiscovery()))
		})
	})
}

func TestDiscoveryFollowsAReplacement(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := discoveryStart(t, cluster.Config{Topology: cluster.DNS, TLS: true, Auth: true})
		ctx := harnessContext(t, 2*setupTimeout)
		old, cfg := followersOf(t, c)[0], c.ClientConfig()
		byName := newClient(t, cfg)
		cfg.Endpoints = []string{old.Endpoint()}
		byMember := newClient(t, cfg, client.WithDiscovery())
		discoveryAwait(t, byMember, c.Members())
		must(t, c.Remove(ctx, old))
		added, err := c.Add(ctx, false)
		must(t, err)
		must(t, c.Transfer(ctx, added))
		for _, cli := range []*clientv3.Client{byName, byMember} {
			eventually(t, setupTimeout, "writes go to the new member", func() bool {
				resp, err := cli.Put(ctx, "key", "value")
				must(t, err)
				return resp.Header.MemberId == added.ID()
			})
		}
	})
}

func TestDiscoveryVerifiesMembersByTheServiceName(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := discoveryStart(t, cluster.Config{Topology: cluster.DNS, TLS: true, ServerNames: func(all []string) []string { return all[:1] }})
		discoveryAwait(t, newClient(t, c.ClientConfig()), c.Members())
	})
}

func discoveryRecords(c *cluster.Cluster) (records []netip.Addr) {
	for _, m := range c.Members() {
		records = append(records, netip.MustParseAddrPort(strings.TrimPrefix(m.Endpoint(), "http://")).Addr())
	}
	return records
}

func TestDiscoveryOfANameWithHundredsOfAddresses(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := discoveryStart(t, cluster.Config{Topology: cluster.DNS})
		records := discoveryRecords(c)
		unused := records[0].As4() // The cluster has reserved this block of loopback addresses.
		for unused[3] = 20; unused[3] < 250; unused[3]++ {
			records = append(records, netip.AddrFrom4(unused))
		}
		cluster.SetRecords(c.Name(), records...)
		cli := newClient(t, c.ClientConfig())
		for range 100 {
			_, err := cli.Put(harnessContext(t, setupTimeout), "key", "value")
			must(t, err)
		}
		discoveryAwait(t, cli, c.Members())
	})
}

func TestDiscoveryNeverMixesClusters(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c, other := discoveryStart(t, cluster.Config{Topology: cluster.DNS}), discoveryStart(t, cluster.Config{})
		cluster.SetRecords(c.Name(), slices.Concat(discoveryRecords(c), discoveryRecords(other))...)
		cli := newClient(t, c.ClientConfig())
		_, err := cli.Put(t.Context(), "key", "value")
		must(t, err)
		discoveryAwaitWarning(t, cli, discovery.CauseMixedClusters)
		for range 50 {
			if resp, err := cli.Get(t.Context(), "key", clientv3.WithPrefix()); err != nil || resp.Count != 1 {
				t.Fatalf("Get gave %v, %v; want the key", resp, err)
			}
		}
	})
}

// The default client certificate names no etcd user.
func TestDiscoveryChecksCarryTheClientsLogin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := discoveryStart(t, cluster.Config{TLS: true, Auth: true})
		ctx := harnessContext(t, setupTimeout)
		complaints := func() (n int) {
			for _, m := range c.Members() {
				n += strings.Count(m.Etcd().Output(), "cannot find a user")
			}
			return n
		}
		cfg := c.ClientConfig()
		cfg.DialOptions = slices.Concat(cfg.DialOptions, client.DialOptions())
		logins := discoveryCalls(t, c, "Authenticate")
		cli := newOfficialClient(t, cfg)
		discoveryAwait(t, cli, c.Members())
		time.Sleep(500 * time.Millisecond)
		atStart := complaints()
		time.Sleep(2 * time.Second)
		logins = discoveryCalls(t, c, "Authenticate") - logins
		t.Logf("logins: %v; errors in etcd's log: %d before the token arrived, %d in the next 2 s", logins, atStart, complaints()-atStart)
		if warnings := client.Warnings(cli); logins != 1 || complaints() != atStart || len(warnings) > 0 {
			t.Errorf("want one login, no more errors and no warning; warnings: %v", warnings)
		}

		lease, err := cli.Grant(ctx, 5)
		must(t, err)
		renewals, err := cli.KeepAlive(ctx, lease.ID)
		must(t, err)
		<-renewals
		must(t, c.SetPeerFault(leaderOf(t, c), cluster.Fault{Drop: true}))
		cfg.Username, cfg.Password, cfg.DialOptions = "", "", c.ClientConfig().DialOptions
		anonymous := newClient(t, cfg)
		time.Sleep(9 * time.Second) // An election, and the TTL that the new leader grants.
		if ttl, err := cli.TimeToLive(ctx, lease.ID); err != nil || ttl.TTL <= 0 {
			t.Errorf("after the leader was cut off, the lease is %v, %v", ttl, err)
		}
		written, err := cli.Put(ctx, "key", "value")
		must(t, err)
		if leader := leaderOf(t, c); written.Header.MemberId != leader.ID() {
			t.Errorf("a write went to member %x, but %x leads", written.Header.MemberId, leader.ID())
		}
		discoveryAwaitWarning(t, anonymous, prober.CauseUnknownUser)
		if complaints() == atStart {
			t.Error("checks without a token left no error in etcd's log, so the count above shows nothing")
		}
	})
}

func discoveryProxy(t *testing.T, c *cluster.Cluster, number int, flags ...string) string {
	address, err := c.Network().Listen(cluster.ClientHost, cluster.Port(23790+number))
	must(t, err)
	dir := t.TempDir()
	cmd, err := cluster.Role(c.Network(), cluster.ClientHost, "etcd", append([]string{"grpc-proxy", "start", "--listen-addr", address, "--data-dir", dir}, flags...)...)
	must(t, err)
	proxy, err := cluster.Spawn(cmd, filepath.Join(dir, "proxy.log"))
	must(t, err)
	t.Cleanup(proxy.Kill)
	return address
}

func TestDiscoveryBehindGRPCProxy(t *testing.T) {
	t.Parallel()
	c := discoveryStart(t, cluster.Config{})
	cfg := c.ClientConfig()
	// Without an advertised URL the proxy passes on the real member list.
	for i, advertised := range []string{"127.0.0.1:23790", ""} {
		cfg.Endpoints = []string{discoveryProxy(t, c, i, "--endpoints", strings.Join(c.Endpoints(), ","), "--namespace", "app/", "--advertise-client-url", advertised)}
		_, err := newOfficialClient(t, cfg).Get(harnessContext(t, setupTimeout), "key")
		must(t, err)
		discoveryAwaitWarning(t, newClient(t, cfg), discovery.CauseProxy)
	}

	cfg.Endpoints = nil
	for i, m := range c.Members() {
		cfg.Endpoints = append(cfg.Endpoints, discoveryProxy(t, c, 2+i, "--endpoints", m.Endpoint()))
	}
	cli := newClient(t, cfg)
	discoveryAwait(t, cli, c.Members())
	victim := followersOf(t, c)[0]
	must(t, c.SetPeerFault(victim, cluster.Fault{Drop: true}))
	isUnhealthy := func() bool {
		return slices.ContainsFunc(client.Health(cli), func(m client.Member) bool { return uint64(m.ID) == victim.ID() && m.State == prober.Unhealthy })
	}
	eventually(t, setupTimeout, "the partitioned member is unhealthy", isUnhealthy)
	time.Sleep(2 * time.Second) // The prober reads the member list.
	if !isUnhealthy() {
		t.Errorf("the partitioned member is no longer reported as unhealthy: %+v", client.Health(cli))
	}
}

func TestDiscoveryIsSharedByManyClients(t *testing.T) {
	simulate(t, func(t *testing.T) {
		count, cfg := 50, cluster.Config{Topology: cluster.DNS}
		if !testing.Short() {
			count = 2000
		}
		if count > 50 && bubble == nil {
			cfg.Network = hostsNetwork(t) // Relays would triple the open files.
		}
		c := discoveryStart(t, cfg)
		lists := discoveryCalls(t, c, "MemberList")
		for range count {
			cli := newClient(t, c.ClientConfig())
			_, err := cli.Get(t.Context(), "key")
			must(t, err)
			discoveryAwait(t, cli, c.Members())
		}
		time.Sleep(time.Second)
		began, checks := time.Now(), discoveryCalls(t, c, "Range")
		time.Sleep(2 * time.Second)
		rate := (discoveryCalls(t, c, "Range") - checks) / time.Since(began).Seconds()
		lists = discoveryCalls(t, c, "MemberList") - lists
		t.Logf("%d clients: %.0f quorum checks a second, %v member lists in all", count, rate, lists)
		// One prober makes 12 checks a second, and 38 while a member is suspect. One survey reads 16 lists.
		if rate > 40 || lists > 200 {
			t.Error("the clients do not share one prober and one discovery")
		}
	})
}
