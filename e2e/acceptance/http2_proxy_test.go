//go:build acceptance

package acceptance

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// http2Proxy is a program that ends HTTP/2 connections before one member, with its default limit of streams:
// 128 for nginx, and 100 for HAProxy. nginx needs a connection to the member for each stream, also for direct clients.
type http2Proxy struct {
	args   []string // The configuration file follows them.
	config string   // It is formatted with the proxy's address and the member's.
}

var http2Proxies = map[string]http2Proxy{
	"nginx": {
		args: []string{"-e", "stderr", "-p", ".", "-c"},
		config: `daemon off; master_process off; pid nginx.pid; events { worker_connections 8192; }
			http {
				access_log off;
				client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
				server { listen %s http2; location / { grpc_pass %s; } }
			}`,
	},
	"haproxy": {
		args: []string{"-db", "-f"},
		config: `listen etcd
			mode http
			retries 0
			timeout connect 1s
			timeout client 1h
			timeout server 1h
			bind %s proto h2
			server member %s proto h2
			`,
	},
}

// start returns the address of a new proxy for a member.
func (p http2Proxy) start(t *testing.T, program string, c *cluster.Cluster, m *cluster.Member) string {
	address, err := c.Network().Listen("proxy-"+m.Name, cluster.ClientPort)
	must(t, err)
	dir := t.TempDir()
	file := filepath.Join(dir, "proxy.conf")
	must(t, os.WriteFile(file, fmt.Appendf(nil, p.config+"\n", address, addressOf(m)), 0o600))
	cmd := exec.Command(program, append(p.args, file)...)
	cmd.Dir = dir
	process, err := cluster.Spawn(cmd, filepath.Join(dir, "log"))
	must(t, err)
	t.Cleanup(process.Kill)
	eventually(t, setupTimeout, program+" listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return address
}

func TestThousandClientsOfTheGatewayOutlastFaultsBehindHTTP2Proxies(t *testing.T) {
	skipIfShort(t)
	for program, proxy := range http2Proxies {
		t.Run(program, func(t *testing.T) {
			if _, err := exec.LookPath(program); err != nil {
				t.Skip(err)
			}
			c := start(t, cluster.Config{})
			var endpoints []string
			for _, m := range c.Members() {
				endpoints = append(endpoints, proxy.start(t, program, c, m))
			}
			g := gatewayStart(t, c, endpoints, "--grpc")
			g.awaitHealthy()

			// The clients, the members and the proxies can saturate two cores for 15 s, which a shorter TTL would not outlast.
			crowd := startSessionCrowd(t, g.plainConfig(), 1000, 45*time.Second)
			crowd.expectUnharmed()
			crowd.outlast(g, fault.Cut)
			crowd.outlast(g, fault.Killed)
			expectCount(t, "warnings", strings.Count(g.Output(), "stream_limit"), 0)

			followersOf(t, c)[0].Etcd().Kill()
			g.await("/health", "a proxy answers, but its member does not", 1)
			if strings.Contains(g.Output(), "is not etcd") {
				t.Error("the log says that the proxy is not etcd")
			}
		})
	}
}

// nginx replaces a connection after 1,000 requests, and keeps serving the streams of the old one.
func TestStreamsOfAConnectionThatNginxHasReplacedTakeNoRoom(t *testing.T) {
	skipIfShort(t)
	if _, err := exec.LookPath("nginx"); err != nil {
		t.Skip(err)
	}
	t.Parallel()
	const requestsPerConnection = 1000
	c, nginx := start(t, cluster.Config{Members: 1}), http2Proxies["nginx"]
	cfg := c.ClientConfig()
	cfg.Endpoints = []string{nginx.start(t, "nginx", c, c.Members()[0])}
	cli, ctx := newComparedClient(t, cfg), harnessContext(t, setupTimeout)

	openWatchStreams(ctx, t, cli.ActiveConnection(), 80)
	for range requestsPerConnection {
		must(t, errorOf(cli.Get(ctx, "key")))
	}
	openWatchStreams(ctx, t, cli.ActiveConnection(), 80)
	must(t, errorOf(cli.KeepAliveOnce(ctx, clientv3.LeaseID(grantLease(t, cli.ActiveConnection())))))
}
