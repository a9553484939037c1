//go:build acceptance

package acceptance

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// jsonClient uses the JSON API as simple programs do: it repeats nothing, and never resumes a watch.
// With HTTP/1.1, a watch takes its connection, and the next call opens another.
type jsonClient struct {
	t         *testing.T
	url       string
	transport *http.Transport
	token     string
}

// newJSONClient speaks plain text if config is nil.
func newJSONClient(t *testing.T, address string, config *tls.Config, http2 bool) *jsonClient {
	c := &jsonClient{t: t, url: "http://" + address, transport: &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: http2}}
	c.transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) { return dialTCP(ctx, address) }
	if config != nil {
		c.url = "https://" + address
	}
	t.Cleanup(c.transport.CloseIdleConnections)
	return c
}

func (c *jsonClient) send(path, body string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(harnessContext(c.t, setupTimeout), http.MethodPost, c.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.token != "" {
		request.Header.Set("Authorization", c.token)
	}
	return c.transport.RoundTrip(request)
}

// call fails unless the status is 200 and the body has the wanted text.
func (c *jsonClient) call(path, body, want string) (string, error) {
	response, err := c.send(path, body)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || !strings.Contains(string(text), want)) {
		err = fmt.Errorf("%s: got %s %s, want %q", path, response.Status, text, want)
	}
	return string(text), err
}

func (c *jsonClient) mustCall(path, body, want string) string {
	c.t.Helper()
	text, err := c.call(path, body, want)
	must(c.t, err)
	return text
}

func (c *jsonClient) logIn() {
	c.t.Helper()
	var login pb.AuthenticateResponse
	text := c.mustCall("/v3/auth/authenticate", fmt.Sprintf(`{"name":%q,"password":%q}`, cluster.AppUser, cluster.AppPassword), "token")
	must(c.t, protojson.Unmarshal([]byte(text), &login))
	c.token = login.Token
}

// jsonWatch is a watch of the key "key".
type jsonWatch struct {
	lines  *bufio.Reader
	member uint64 // Where it began.
}

func (c *jsonClient) watch() jsonWatch {
	c.t.Helper()
	response, err := c.send("/v3/watch", `{"create_request":`+jsonKey+`}`)
	must(c.t, err)
	c.t.Cleanup(func() { response.Body.Close() })
	w := jsonWatch{lines: bufio.NewReader(response.Body)}
	created, err := w.next()
	if must(c.t, err); !created.Created || created.Canceled {
		c.t.Fatalf("got %v, want a new watch", created)
	}
	w.member = created.Header.MemberId
	return w
}

func (w jsonWatch) next() (*pb.WatchResponse, error) {
	line, err := w.lines.ReadString('\n')
	result, isResult := strings.CutPrefix(line, `{"result":`)
	if err != nil || !isResult {
		return nil, fmt.Errorf("the watch has ended with %q (%v)", line, err)
	}
	r := &pb.WatchResponse{}
	return r, protojson.Unmarshal([]byte(strings.TrimSuffix(result, "}\n")), r)
}

// awaitVersion fails unless the next event is that version of the key.
func (w jsonWatch) awaitVersion(version int64) error {
	for {
		switch r, err := w.next(); {
		case err != nil:
			return err
		case r.Canceled || len(r.Events) > 1 || len(r.Events) == 1 && r.Events[0].Kv.Version != version:
			return fmt.Errorf("got %v, want version %d", r, version)
		case len(r.Events) == 1:
			return nil
		}
	}
}

// jsonFault hits a follower for good, so a call that succeeds has not waited for it.
type jsonFault func(*testing.T, *cluster.Cluster, *cluster.Member)

func injecting(kind fault.Kind) jsonFault {
	return func(t *testing.T, c *cluster.Cluster, m *cluster.Member) { injectFault(t, kind, c, m) }
}

func drainAndStop(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
	drain := currentBuild.spawn(t, c, "drain", m.Name, "--endpoints", strings.Join(c.Endpoints(), ","), "--drain-time=1s")
	eventually(t, setupTimeout, m.Name+" is drained", func() bool { return strings.Contains(drain.Output(), "press Ctrl-C") })
	m.Etcd().Stop(setupTimeout)
}

func TestJSONClientLosesNothingWithItsMember(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		secure, http2 bool
		shims         int
		fault         jsonFault
	}{
		"cut, plain text":  {fault: injecting(fault.Cut)},
		"freeze, TLS":      {secure: true, fault: injecting(fault.Frozen)},
		"crash, HTTP 2":    {secure: true, http2: true, fault: injecting(fault.Killed)},
		"drain, with shim": {shims: 3, fault: drainAndStop},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startWatchCluster(t, cluster.Config{TLS: tt.secure, Shims: tt.shims})
			var front gatewayTLS
			if tt.secure {
				front = newGatewayTLS(t)
				front.serverFlags = append(front.serverFlags, "--lend-certificate")
			}
			app := newJSONClient(t, grpcGatewayStart(t, c, front.serverFlags...).address, front.anonymous, tt.http2)
			watch := app.watch()
			member := asFollower(t, c, watch.member)
			app.mustCall("/v3/lease/grant", `{"ID":1,"TTL":600}`, "TTL")
			app.mustCall("/v3/lease/grant", `{"ID":2,"TTL":600}`, "TTL")
			app.mustCall("/v3/lock/lock", `{"name":"bA==","lease":1}`, `"bC8x"`)

			var background sync.WaitGroup
			defer background.Wait()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			expect := func(path, body, want string) {
				if _, err := app.call(path, body, want); err != nil {
					t.Error(err)
				}
			}
			background.Go(func() { expect("/v3/lock/lock", `{"name":"bA==","lease":2}`, `"bC8y"`) })
			for range 3 { // Concurrent streams go to different members.
				background.Go(func() {
					for clock.Sleep(ctx, 20*time.Millisecond) {
						expect("/v3/lease/keepalive", `{"ID":1}`, `"TTL":"600"`)
						expect("/v3/kv/range", `{"key":"AA==","range_end":"AA=="}`, `"kvs"`)
					}
				})
			}
			for version := int64(1); version <= 40; version++ {
				if version == 20 {
					tt.fault(t, c, member)
				}
				app.mustCall("/v3/kv/put", jsonKey, "revision")
				must(t, watch.awaitVersion(version))
				time.Sleep(50 * time.Millisecond)
			}
			app.mustCall("/v3/lock/unlock", `{"key":"bC8x"}`, "revision")
		})
	}
}

// The watches outlive their tokens. Both clients are the same user on the same host, and only one logs in again.
func TestJSONWatchMovesWithTheNewerLoginOfItsOwnCallerOnly(t *testing.T) {
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{Auth: true})
	g, member := grpcGatewayStart(t, c, gatewayAsRoot), followersOf(t, c)[0]
	watchAtMember := func(app *jsonClient) jsonWatch {
		for range 10 { // The streams that went elsewhere stay open, so that spreading comes to this member.
			app.logIn()
			if w := app.watch(); w.member == member.ID() {
				return w
			}
		}
		t.Fatalf("no watch goes to %s", member.Name)
		return jsonWatch{}
	}
	active, passive := newJSONClient(t, g.address, nil, false), newJSONClient(t, g.address, nil, false)
	ofActive, ofPassive := watchAtMember(active), watchAtMember(passive)
	_, err := leaderOf(t, c).Client().UserChangePassword(t.Context(), cluster.AppUser, cluster.AppPassword) // That ends all its tokens.
	must(t, err)
	allMembers := &watchTest{T: t, cluster: c}
	allMembers.sync()
	if _, err := active.call("/v3/kv/range", jsonKey, ""); !strings.Contains(fmt.Sprint(err), "invalid auth token") {
		t.Fatalf("got %v, want an invalid token", err)
	}
	active.logIn()
	allMembers.sync() // A member refuses a new token until it has applied the login.
	member.Etcd().Kill()
	active.mustCall("/v3/kv/put", jsonKey, "revision")
	must(t, ofActive.awaitVersion(1))
	if err := ofPassive.awaitVersion(1); !strings.Contains(fmt.Sprint(err), "must be reopened") {
		t.Errorf("the watch of the client that has not logged in again got %v, want its end", err)
	}
}

// The gateway keeps a member's answer for some seconds, so it still translates JSON that etcd now refuses.
func TestJSONNeverActsUnderTheNameInTheLentCertificate(t *testing.T) {
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{Members: 1, TLS: true})
	lent, err := c.IssueCert(cluster.RootUser)
	must(t, err)
	g := grpcGatewayStart(t, c, "--cert", lent.Cert, "--key", lent.Key, "--lend-certificate")
	app, admin := newJSONClient(t, g.address, nil, false), leaderOf(t, c).Client()
	_, err = admin.UserAdd(t.Context(), cluster.RootUser, cluster.RootPassword)
	must(t, err)
	_, err = admin.UserGrantRole(t.Context(), cluster.RootUser, cluster.RootUser)
	must(t, err)
	app.mustCall("/v3/kv/put", jsonKey, "revision")
	_, err = admin.AuthEnable(t.Context())
	must(t, err)

	must(t, rawPut(t.Context(), rawDial(t, g.address, nil), "key"))
	for path, body := range map[string]string{"/v3/kv/put": jsonKey, "/v3/auth/user/list": "", "/v3/lock/lock": `{"name":"bA=="}`} {
		if text, err := app.call(path, body, ""); err == nil {
			t.Errorf("%s without a token got %s", path, text)
		}
	}
	response, err := app.send("/v3/watch", `{"create_request":`+jsonKey+`}`)
	must(t, err)
	defer response.Body.Close()
	if line, _ := bufio.NewReader(response.Body).ReadString('\n'); response.StatusCode == http.StatusOK && !strings.Contains(line, `"canceled":true`) {
		t.Errorf("a watch without a token got %s", line)
	}
}

func TestJSONHasTheMemberListLimitsAndMetricsOfGRPC(t *testing.T) {
	t.Parallel()
	const advertised = "http://gateway.test:23790"
	c := start(t, cluster.Config{Members: 1})
	g := grpcGatewayStart(t, c, "--advertise-client-url", advertised, "--max-request-bytes=1000")
	app := newJSONClient(t, g.address, nil, false)
	app.mustCall("/v3/cluster/member/list", "", advertised)
	app.mustCall("/v3/kv/put", putOf(900), "revision")
	for size, want := range map[int]string{1001: "larger than max", 8 << 20: "--max-request-bytes"} {
		if _, err := app.call("/v3/kv/put", putOf(size), ""); !strings.Contains(fmt.Sprint(err), " 429 ") || !strings.Contains(err.Error(), want) {
			t.Errorf("a value of %d bytes got %v, want status 429 and %q", size, err, want)
		}
	}
	app.watch()
	const put = `grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1`
	for _, series := range []string{
		`grpc_server_handled_total{grpc_code="OK",` + put, `grpc_server_handled_total{grpc_code="ResourceExhausted",` + put,
		`grpc_server_msg_sent_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 1`,
	} {
		g.await("/metrics", series, 1)
	}
	g.await("/health", "member_list", 0)

	g = grpcGatewayStart(t, start(t, cluster.Config{Members: 1}))
	newJSONClient(t, g.address, nil, false).mustCall("/v3/cluster/member/list", "", "clientURLs")
	g.awaitWarning("member_list")
}

func TestJSONReachesMembersBehindANameOrALoadBalancer(t *testing.T) {
	t.Parallel()
	for _, config := range []cluster.Config{
		// The certificates have the DNS name, but not the addresses at which the picker finds the members.
		{TLS: true, Topology: cluster.DNS, ServerNames: func(names []string) []string { return names[:1] }},
		{TLS: true, Topology: cluster.Balancer},
	} {
		t.Run(string(config.Topology), func(t *testing.T) {
			t.Parallel()
			c := start(t, config)
			app := newJSONClient(t, grpcGatewayStart(t, c, "--lend-certificate").address, nil, false)
			app.mustCall("/v3/kv/put", jsonKey, "revision")
			if _, err := app.call("/version", "", ""); !strings.Contains(fmt.Sprint(err), " 405 ") {
				t.Errorf("a POST of /version got %v, want the member's refusal", err)
			}
		})
	}
}

func TestJSONIsStillRelayedToEndpointsWithoutGRPC(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Members: 1})
	member, err := url.Parse(c.Members()[0].Endpoint())
	must(t, err)
	webProxy := httptest.NewServer(httputil.NewSingleHostReverseProxy(member))
	defer webProxy.Close()
	g := gatewayStart(t, c, []string{webProxy.URL}, "--grpc")
	newJSONClient(t, g.address, nil, false).mustCall("/v3/kv/put", jsonKey, "revision")
	g.await("/health", "warning checks_fail", 1)
}

func TestJSONParityOfMetadataHeaders(t *testing.T) {
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{Members: 1, Auth: true})
	addresses := []string{grpcGatewayStart(t, c).address}
	if *watchEtcd != "" { // The built-in etcd is compiled with our grpc-gateway, whose default drops these headers.
		addresses = append(addresses, strings.TrimPrefix(c.Endpoints()[0], "http://"))
	}
	for _, address := range addresses {
		app := newJSONClient(t, address, nil, false)
		app.logIn()
		raw := jsonTranscript{T: t, address: address, host: "localhost"}
		for header, want := range map[string]string{
			"Grpc-Metadata-Token: " + app.token: "revision",
			"grpc-metadata-token: " + app.token: "revision",
			"Grpc-Metadata-Token: wrong.1":      "invalid auth token",
			"Token: " + app.token:               "user name is empty",
		} {
			if got := raw.post("/v3/kv/put", jsonKey, header); !strings.Contains(got, want) {
				t.Errorf("%s has answered %q with %s, want %q", address, header, got, want)
			}
		}
	}
}

func TestJSONStatusIsThatOfThePreferredMember(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{})
	endpoints := c.Endpoints()
	slices.Reverse(endpoints)
	g := gatewayStart(t, c, endpoints, "--grpc", "--prefer=first")
	g.awaitHealthy()
	newJSONClient(t, g.address, nil, false).mustCall("/v3/maintenance/status", "", fmt.Sprintf(`"member_id":"%d"`, c.Members()[2].ID()))
}
