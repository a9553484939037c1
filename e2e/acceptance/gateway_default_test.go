//go:build acceptance

package acceptance

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/client/gateway"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// These tests run the gateway without --grpc or --grpc=false, on real processes.

// startDefaultGateway adds no mode and no credentials to the flags, and returns when the gateway listens or has exited.
func startDefaultGateway(t *testing.T, c *cluster.Cluster, endpoints []string, flags ...string) *gatewayRun {
	address, err := c.Network().Listen(cluster.ClientHost, cluster.GatewayPort)
	must(t, err)
	metrics, err := c.Network().Listen(cluster.ClientHost, gatewayMetricsPort)
	must(t, err)
	args := []string{"gateway", "--endpoints", strings.Join(endpoints, ","), "--listen-addr", address, "--metrics-listen", metrics}
	g := &gatewayRun{currentBuild.spawn(t, c, append(args, flags...)...), t, c, address, metrics}
	eventually(t, setupTimeout, "the gateway listens or exits", func() bool {
		return strings.Contains(g.Output(), "msg=listening") || g.hasExited()
	})
	return g
}

func (g *gatewayRun) hasExited() bool {
	select {
	case <-g.Done:
		return true
	default:
		return false
	}
}

// expectExit requires that the gateway has printed a problem and three commands.
func (g *gatewayRun) expectExit(problem string) {
	g.t.Helper()
	if !g.hasExited() || !strings.Contains(g.Output(), problem) || strings.Count(g.Output(), "   quorumshim gateway --") != 3 {
		g.t.Errorf("want an exit with %q and three commands, got:\n%s", problem, g.Output())
	}
	g.Kill()
}

// expectOnlyOwnPermissions reads a key without a login and with one, and requires that nothing was relayed.
func (g *gatewayRun) expectOnlyOwnPermissions(config *tls.Config) {
	g.t.Helper()
	defer g.Kill()
	ctx := harnessContext(g.t, setupTimeout)
	conn := rawDial(g.t, g.address, config)
	defer conn.Close() // The next gateway has the same address.
	_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("key")})
	expectError(g.t, "a read without a login", err, rpctypes.ErrGRPCUserEmpty)
	cfg := g.plainConfig()
	cfg.TLS, cfg.Username, cfg.Password = config, cluster.AppUser, cluster.AppPassword
	cli := newOfficialClient(g.t, cfg)
	defer cli.Close()
	must(g.t, errorOf(cli.Get(ctx, "key")))
	expectError(g.t, "a call that needs root", errorOf(cli.UserList(ctx)), rpctypes.ErrPermissionDenied)
	g.await("/metrics", "\nquorumwise_gateway_grpc_connections 2\n", 1)
	g.await("/metrics", "quorumwise_gateway_connections{", 0)
}

// expectFirstWarning requires that nobody is served, and that the first warning says why.
func (g *gatewayRun) expectFirstWarning(pattern string) {
	g.t.Helper()
	defer g.Kill()
	eventually(g.t, 10*time.Second, "the gateway warns", func() bool { return strings.Contains(g.Output(), "cause=member_tls") })
	if first := regexp.MustCompile(`level=WARN .*`).FindString(g.Output()); !regexp.MustCompile(pattern).MatchString(first) {
		g.t.Errorf("the first warning does not match %q:\n%s", pattern, g.Output())
	}
	if code, page, err := getPageWithStatus("http://" + g.metrics + "/health"); code != http.StatusServiceUnavailable {
		g.t.Errorf("/health has status %d (%v):\n%s", code, err, page)
	}
}

// withoutClientCertificates makes a cluster with TLS admit clients that have no certificate.
var withoutClientCertificates = []string{"--trusted-ca-file=", "--client-cert-auth=false"}

// issueServerCertificate returns the flags of a gateway that serves TLS, and the configuration of its clients.
func issueServerCertificate(t *testing.T) (flags []string, client *tls.Config) {
	pair, err := testcert.Issue(testcert.Request{Hosts: []string{"127.0.0.1"}})
	must(t, err)
	dir := t.TempDir()
	files := cluster.Certs{CA: filepath.Join(dir, "server.pem"), Cert: filepath.Join(dir, "server.pem"), Key: filepath.Join(dir, "server.key")}
	must(t, pair.Write(files.Cert, files.Key))
	client, err = files.Config()
	must(t, err)
	client.Certificates = nil
	return []string{"--cert-file", files.Cert, "--key-file", files.Key}, client
}

func TestDefaultGatewayForwardsToPlainMembers(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Auth: true})
	for _, flags := range [][]string{nil, {"start"}, {"--prefer=leader"}} {
		startDefaultGateway(t, c, c.Endpoints(), flags...).expectOnlyOwnPermissions(nil)
	}

	g := startDefaultGateway(t, c, c.Endpoints())
	client, err := tls.Dial("tcp", g.address, &tls.Config{})
	if err == nil {
		client.Close()
		t.Error("a TLS client was served")
	}
	refusal := regexp.MustCompile(`level=WARN .*speaks TLS.* client=127\.\S+ remedy=.*--cert-file.*--grpc=false`)
	eventually(t, setupTimeout, "the log names the client", func() bool { return refusal.MatchString(g.Output()) })
}

func TestDefaultGatewayKeepsTheTLSOfItsMembers(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{TLS: true, Auth: true, EtcdFlags: withoutClientCertificates})
	trust := []string{"--cacert", c.Certs().CA}
	server, client := issueServerCertificate(t)
	startDefaultGateway(t, c, c.Endpoints(), slices.Concat(trust, server)...).expectOnlyOwnPermissions(client)
	startDefaultGateway(t, c, c.Endpoints(), trust...).expectExit("would serve plain text")

	withoutScheme := strings.Fields(strings.ReplaceAll(strings.Join(c.Endpoints(), " "), "https://", ""))
	for _, endpoints := range [][]string{withoutScheme, withoutScheme[:1]} {
		startDefaultGateway(t, c, endpoints).expectFirstWarning(`speaks TLS.*--cacert.*--grpc=false`)
	}
}

func TestDefaultGatewayLendsNoCertificate(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{TLS: true, Auth: true})
	root, err := c.IssueCert(cluster.RootUser)
	must(t, err)
	server, _ := issueServerCertificate(t)
	secure := append(server, "--cacert", root.CA)
	for _, more := range [][]string{nil, {"--lend-certificate"}} {
		flags := slices.Concat(secure, more, []string{"--cert", root.Cert, "--key", root.Key})
		startDefaultGateway(t, c, c.Endpoints(), flags...).expectExit("would act with the certificate")
	}
	for _, endpoints := range [][]string{c.Endpoints(), c.Endpoints()[:1]} {
		startDefaultGateway(t, c, endpoints, secure...).expectFirstWarning(`wants a client certificate.*--cert and --key`)
	}
}

// Nothing shows that credentials have a certificate, and MemberTLS can get one after the start.
func TestEmbeddedGatewayLendsNoCertificateThatItCannotSee(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Members: 1, TLS: true, Auth: true})
	root, err := c.IssueCert(cluster.RootUser)
	must(t, err)
	asRoot, err := root.Config()
	must(t, err)
	for _, lends := range []bool{false, true} {
		var wasAsked atomic.Bool
		memberTLS := func() (*tls.Config, error) {
			if !wasAsked.Swap(true) && !lends {
				return &tls.Config{RootCAs: asRoot.RootCAs}, nil
			}
			return asRoot, nil
		}
		address, err := c.Network().Listen(fmt.Sprint("lends-", lends), cluster.GatewayPort)
		must(t, err)
		ctx, stop := context.WithTimeout(t.Context(), setupTimeout)
		ended := make(chan error)
		go func() {
			ended <- gateway.Run(ctx, gateway.Config{
				ListenAddr: address, Endpoints: c.Endpoints(), Credentials: credentials.NewTLS(asRoot),
				GRPC: &gateway.GRPCConfig{MemberTLS: memberTLS, AllowPlainText: true, LendCertificate: lends},
			})
		}()
		patience := map[bool]time.Duration{false: 3 * time.Second, true: setupTimeout}[lends]
		_, err = pb.NewAuthClient(rawDial(t, address, nil)).UserList(harnessContext(t, patience), &pb.AuthUserListRequest{}, grpc.WaitForReady(true))
		if (err == nil) != lends {
			t.Errorf("with LendCertificate %t, a call that needs root returns %v", lends, err)
		}
		stop()
		must(t, <-ended)
	}
}

func TestPlainGatewayOfTLSMembersServesNoWebPage(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Members: 1, TLS: true, EtcdFlags: withoutClientCertificates})
	g := startDefaultGateway(t, c, c.Endpoints(), "--cacert", c.Certs().CA, "--grpc")
	for _, tt := range []struct {
		method, path, host, origin string
		want                       int
	}{
		{http.MethodPost, "/v3/kv/range", g.address, "", http.StatusOK},
		{http.MethodPost, "/v3/kv/range", "etcd.default.svc", "", http.StatusOK},
		{http.MethodGet, "/version", g.address, "", http.StatusOK},
		{http.MethodGet, "/metrics", "localhost", "", http.StatusOK},
		{http.MethodPost, "/v3/kv/range", g.address, "http://page.test", http.StatusForbidden},
		{http.MethodPost, "/v3/kv/range", "page.test", "http://page.test", http.StatusForbidden},
		{http.MethodGet, "/version", "page.test", "", http.StatusForbidden},
		{http.MethodGet, "/metrics", "page.test", "", http.StatusForbidden},
	} {
		app := newJSONClient(t, g.address, nil, false)
		request, err := http.NewRequestWithContext(harnessContext(t, setupTimeout), tt.method, app.url+tt.path, strings.NewReader(jsonKey))
		must(t, err)
		request.Host = tt.host
		if tt.origin != "" {
			request.Header.Set("Origin", tt.origin)
		}
		response, err := app.transport.RoundTrip(request)
		must(t, err)
		if body, _ := io.ReadAll(response.Body); response.StatusCode != tt.want {
			t.Errorf("%+v: got %s %.200s", tt, response.Status, body)
		}
		response.Body.Close()
	}
}
