//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/servershim/cmd/quorumshim/command"
)

const (
	// dialDNSDelay is how long a resolver waits for a dead server before it asks the next one.
	dialDNSDelay = 5 * time.Second
	// dialPatience allows for one such lookup, but not for two.
	dialPatience = 9 * time.Second
)

// The resolver and the proxy are global to a process, so these clients run in children.
func init() {
	roles["dial"] = dialConnect
	roles["dial-slow-dns"] = func() { dialSlowDNS(); dialConnect() }
	roles["dial-slow-dns-gateway"] = func() { dialSlowDNS(); os.Exit(command.Run(os.Args[1:])) }
	roles["dial-abandon"] = dialAbandonWrites
}

// dialClients are the ways to create a client.
var dialClients = map[string]func(clientv3.Config) (*clientv3.Client, error){
	"official": clientv3.New,
	"New":      func(cfg clientv3.Config) (*clientv3.Client, error) { return client.New(cfg) },
	"DialOptions": func(cfg clientv3.Config) (*clientv3.Client, error) {
		cfg.DialOptions = slices.Concat(cfg.DialOptions, client.DialOptions())
		return clientv3.New(cfg)
	},
}

// dialConnect takes a key of dialClients and endpoints, and fails unless Get and Status succeed.
func dialConnect() {
	began, endpoints := time.Now(), os.Args[2:]
	ctx, cancel := context.WithTimeout(context.Background(), dialPatience)
	defer cancel()
	cli, err := dialClients[os.Args[1]](clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := cli.Get(ctx, "key"); err != nil {
		log.Fatal("Get: ", err)
	}
	fmt.Println("connected after", time.Since(began).Round(time.Millisecond))
	protected := os.Args[1] != "official" && len(endpoints) > 1
	for protected && !slices.ContainsFunc(client.Health(cli), func(m client.Member) bool { return m.State == "healthy" }) {
		if time.Sleep(20 * time.Millisecond); ctx.Err() != nil {
			log.Fatalf("no quorum check passes: %v", client.Health(cli))
		}
	}
	// Status opens a connection of its own.
	ctx, cancel = context.WithTimeout(context.Background(), dialPatience)
	defer cancel()
	if _, err := cli.Status(ctx, endpoints[0]); err != nil {
		log.Fatal("Status: ", err)
	}
}

// dialSlowDNS delays every lookup as a dead first server does, whatever resolv.conf says.
func dialSlowDNS() {
	dial := net.DefaultResolver.Dial
	net.DefaultResolver.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		time.Sleep(dialDNSDelay)
		conn, err := dial(context.WithoutCancel(ctx), network, address)
		return dialNoDeadline{conn}, err
	}
}

type dialNoDeadline struct{ net.Conn }

func (dialNoDeadline) SetDeadline(time.Time) error { return nil }

// dialInChild runs dialConnect with the given proxy, which may be empty.
func dialInChild(t *testing.T, c *cluster.Cluster, role, proxy, kind string, endpoints ...string) {
	cmd, err := cluster.Role(c.Network(), cluster.ClientHost, role, append([]string{kind}, endpoints...)...)
	if err != nil {
		t.Error(err)
		return
	}
	cmd.Env = append(cmd.Env, "HTTPS_PROXY="+proxy, "https_proxy=", "NO_PROXY=", "no_proxy=")
	out, err := cmd.CombinedOutput()
	if t.Logf("%s, %v: %s", kind, endpoints, out); err != nil {
		t.Errorf("%s: %v", kind, err)
	}
}

// dialNames returns an endpoint with a name for each member. The names resolve only if asked to.
func dialNames(c *cluster.Cluster, domain string, resolve bool) (endpoints []string) {
	for _, m := range c.Members() {
		address := netip.MustParseAddrPort(strings.TrimPrefix(m.Endpoint(), "http://"))
		name := m.Name + "." + domain + ".test."
		if resolve {
			cluster.SetRecords(name, address.Addr())
		}
		endpoints = append(endpoints, fmt.Sprintf("%s:%d", name, address.Port()))
	}
	return endpoints
}

func TestDialWithADeadFirstDNSServer(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{})
	endpoints := dialNames(c, "slow", true)
	var children sync.WaitGroup
	defer children.Wait()
	for kind := range dialClients {
		children.Go(func() { dialInChild(t, c, "dial-slow-dns", "", kind, endpoints[0]) })
		children.Go(func() { dialInChild(t, c, "dial-slow-dns", "", kind, endpoints...) })
	}
	began := time.Now()
	gateway, address, err := cluster.Gateway(t.Context(), c.Network(), cluster.ClientHost, "dial-slow-dns-gateway", endpoints, filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer gateway.Kill()
	ctx, cancel := context.WithDeadline(t.Context(), began.Add(dialPatience))
	defer cancel()
	_, err = newOfficialClient(t, clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()}).Get(ctx, "key")
	if t.Logf("gateway: %v after its start", time.Since(began)); err != nil {
		t.Errorf("gateway: %v\n%s", err, gateway.Output())
	}
}

// dialProxy starts a CONNECT proxy that leads from the given endpoints to the members, and nowhere else.
func dialProxy(t *testing.T, c *cluster.Cluster, endpoints []string) string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i := slices.Index(endpoints, r.Host)
		if i < 0 {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		member, err := net.Dial("tcp", strings.TrimPrefix(c.Members()[i].Endpoint(), "http://"))
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer member.Close()
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(conn, member)
		io.Copy(member, conn)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

func TestDialWithAProxy(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{})
	proxied := dialNames(c, "proxied", false)
	proxy := dialProxy(t, c, proxied)
	dialInChild(t, c, "dial", proxy, "official", proxied...)
	for _, kind := range []string{"New", "DialOptions"} {
		dialInChild(t, c, "dial", proxy, kind, proxied...)
	}
}

// Here the name resolves to a server that is not the member to which the proxy leads.
func TestNameBehindAProxyIsNeverDialedDirectly(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Members: 1})
	stranger, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer stranger.Close()
	var connections atomic.Int32
	go func() {
		for {
			conn, err := stranger.Accept()
			if err != nil {
				return
			}
			connections.Add(1)
			conn.Close()
		}
	}()
	const name = "etcd.behind-a-proxy.test."
	address := netip.MustParseAddrPort(stranger.Addr().String())
	cluster.SetRecords(name, address.Addr())
	endpoint := fmt.Sprintf("%s:%d", name, address.Port())
	proxy := dialProxy(t, c, []string{endpoint})
	for kind := range dialClients {
		dialInChild(t, c, "dial", proxy, kind, endpoint)
		if got := connections.Swap(0); got > 0 {
			t.Errorf("%s: %d connections have bypassed the proxy", kind, got)
		}
	}
}

// dialAbandonWrites connects ten clients with the keepalive of Kubernetes. When its standard input
// ends, each sends a write and gives it up.
func dialAbandonWrites() {
	var clients []*clientv3.Client
	for i := range 10 {
		cli, err := dialClients[[]string{"New", "DialOptions"}[i%2]](clientv3.Config{
			Endpoints: os.Args[1:], DialKeepAliveTime: 30 * time.Second, DialKeepAliveTimeout: 10 * time.Second, Logger: zap.NewNop(),
		})
		if err == nil {
			_, err = cli.Put(context.Background(), "connected", "")
		}
		if err != nil {
			log.Fatal(err)
		}
		clients = append(clients, cli)
	}
	fmt.Println("all connected")
	io.Copy(io.Discard, os.Stdin)
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for i, cli := range clients {
		go func() {
			_, err := cli.Put(ctx, "late/"+strconv.Itoa(i), "")
			fmt.Println("abandoned:", err != nil)
		}()
	}
	time.Sleep(setupTimeout)
}

func TestDialKeepAliveTimeAllowsNoLateWrites(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Network: hostsNetwork(t)})
	cmd, err := cluster.Role(c.Network(), cluster.ClientHost, "dial-abandon", c.Endpoints()...)
	must(t, err)
	trigger, err := cmd.StdinPipe()
	must(t, err)
	app, err := cluster.Spawn(cmd, filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer app.Kill()
	eventually(t, setupTimeout, "the clients connect", func() bool { return strings.Contains(app.Output(), "all connected") })

	// The leader is cut last, so that the writes are sent before the clients suspect it.
	leader := leaderOf(t, c)
	for _, m := range append(followersOf(t, c), leader) {
		must(t, c.Network().Set(cluster.ClientHost, m.Name, cluster.Fault{Drop: true}))
	}
	must(t, trigger.Close())
	time.Sleep(5 * time.Second)
	for _, m := range c.Members() {
		must(t, c.SetClientFault(m, cluster.Fault{}))
	}
	time.Sleep(3 * time.Second) // TCP retransmits 6.4 s after the first attempt.
	r, err := leader.Client().Get(t.Context(), "late/", clientv3.WithPrefix())
	must(t, err)
	if abandoned := strings.Count(app.Output(), "abandoned: true"); abandoned != 10 || r.Count != 0 {
		t.Errorf("%d of %d abandoned writes arrived late, want 0 of 10", r.Count, abandoned)
	}
}
