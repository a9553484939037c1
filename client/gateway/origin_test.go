package gateway

import (
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// statusFor sends a request as a client that has dialed the host, and returns the status of the response.
func (g mixedGateway) statusFor(host string, request *http.Request) int {
	g.Helper()
	request.Host = host
	response, err := g.client.RoundTrip(request)
	if err != nil {
		g.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}

func (g mixedGateway) newRequest(method, path string, header http.Header) *http.Request {
	request, err := http.NewRequestWithContext(g.Context(), method, "https://127.0.0.1"+path, strings.NewReader(""))
	if err != nil {
		g.Fatal(err)
	}
	request.Header = header
	return request
}

func TestOnlyProgramsGetALentCertificate(t *testing.T) {
	for _, tt := range []struct {
		host, origin string
		want         int
	}{
		{"127.0.0.1:23790", "", http.StatusOK},
		{"etcd.default.svc:2379", "", http.StatusOK},
		{"127.0.0.1:23790", "http://127.0.0.1:23790", http.StatusOK},
		{"localhost:23790", "https://localhost:23790", http.StatusOK},
		{"[::1]:23790", "http://[::1]:23790", http.StatusOK},
		{"localhost", "https://localhost", http.StatusOK},
		{"127.0.0.1:23790", "https://example.test", http.StatusForbidden},
		{"127.0.0.1:23790", "http://127.0.0.1:8080", http.StatusForbidden},
		{"127.0.0.1:23790", "null", http.StatusForbidden},
		{"127.0.0.1:23790", "chrome-extension://abc", http.StatusForbidden},
		{"rebound.test:23790", "http://rebound.test:23790", http.StatusForbidden},
		{"localhost.rebound.test:23790", "http://localhost.rebound.test:23790", http.StatusForbidden},
	} {
		playMixedWith(t, Config{MaxConnections: 10, GRPC: &GRPCConfig{LendCertificate: true}}, func(g mixedGateway) {
			header := http.Header{}
			if tt.origin != "" {
				header.Set("Origin", tt.origin)
			}
			if got := g.statusFor(tt.host, g.newRequest(http.MethodGet, "/version", header)); got != tt.want {
				g.Errorf("the host %s with the origin %q gets status %d, want %d", tt.host, tt.origin, got, tt.want)
			}
		})
	}
}

func TestWebPagesAreRefusedWhereTLSIsDroppedOrACertificateLent(t *testing.T) {
	loopback, anywhere := &net.TCPAddr{IP: net.IPv6loopback}, &net.TCPAddr{IP: net.IPv4zero}
	plain := GRPCConfig{MemberTLS: withoutCertificate, AllowPlainText: true}
	secure := GRPCConfig{MemberTLS: withoutCertificate, ServerTLS: &tls.Config{}}
	lending := GRPCConfig{MemberTLS: withCertificate, ServerTLS: &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert}, LendCertificate: true}
	guards := []pageGuard{
		newPageGuard(Config{GRPC: &plain}, loopback), newPageGuard(Config{GRPC: &plain}, anywhere), newPageGuard(Config{GRPC: &lending}, anywhere),
		newPageGuard(Config{GRPC: &secure}, loopback), newPageGuard(Config{GRPC: &GRPCConfig{}}, loopback),
	}
	const browser, webSocket = "Mozilla/5.0", "websocket"
	for _, tt := range []struct {
		name, method, host, origin, agent, upgrade string
		refusedBy                                  int // So many of the guards, from the first.
	}{
		{"a foreign page", "POST", "127.0.0.1:23790", "https://example.test", browser, "", 3},
		{"a page of another local server", "POST", "localhost:23790", "http://localhost:8080", browser, "", 3},
		{"a rebound POST", "POST", "rebound.test:23790", "http://rebound.test:23790", browser, "", 3},
		{"a rebound POST without an agent", "POST", "rebound.test:23790", "http://rebound.test:23790", "", "", 3},
		{"a rebound WebSocket", "GET", "rebound.test:23790", "http://rebound.test:23790", browser, webSocket, 3},
		{"a rebound GET", "GET", "rebound.test:23790", "", browser, "", 1},
		{"a rebound HEAD with a final dot", "HEAD", "rebound.:23790", "", browser, "", 1},
		{"curl", "GET", "127.0.0.1:23790", "", "curl/8", "", 0},
		{"curl with IPv6", "GET", "[::ffff:127.0.0.1]:23790", "", "curl/8", "", 0},
		{"Patroni", "GET", "localhost.:23790", "", "Patroni", "", 0},
		{"a host's own name", "GET", "db1:23790", "", "Patroni", "", 0},
		{"a call to a Service", "POST", "etcd.default.svc:2379", "", "python-requests", "", 0},
		{"websocket-client", "GET", "127.0.0.1:23790", "http://127.0.0.1:23790", "", webSocket, 0},
		{"websocket-client with a Service", "GET", "etcd.default.svc:2379", "http://etcd.default.svc:2379", "", webSocket, 0},
	} {
		request := &http.Request{Method: tt.method, Host: tt.host, Header: http.Header{"Origin": {tt.origin}, "User-Agent": {tt.agent}, "Upgrade": {tt.upgrade}}}
		for i, guard := range guards {
			if err := guard.check(request); (err != nil) != (i < tt.refusedBy) {
				t.Errorf("%s: guard %d says %v", tt.name, i, err)
			}
		}
	}
}

func TestForeignOriginIsRefusedOnEveryRouteIfACertificateIsLent(t *testing.T) {
	for name, route := range map[string]struct {
		method, path string
		header       http.Header
	}{
		"JSON":      {http.MethodPost, "/v3/kv/range", http.Header{}},
		"v2":        {http.MethodPut, "/v2/keys/a", http.Header{}},
		"preflight": {http.MethodOptions, "/v3/kv/range", http.Header{"Access-Control-Request-Method": {"POST"}}},
		"WebSocket": {http.MethodGet, "/v3/watch", http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}},
		"gRPC":      {http.MethodPost, pb.KV_Range_FullMethodName, http.Header{"Content-Type": {"application/grpc"}}},
	} {
		route.header.Set("Origin", "https://example.test")
		for _, isLent := range []bool{true, false} {
			playMixedWith(t, Config{MaxConnections: 10, GRPC: &GRPCConfig{LendCertificate: isLent}}, func(g mixedGateway) {
				if name == "WebSocket" {
					g = g.withHTTP1Client()
				}
				if got := g.statusFor("127.0.0.1", g.newRequest(route.method, route.path, route.header)); (got == http.StatusForbidden) != isLent {
					g.Errorf("%s gets status %d while LendCertificate is %t", name, got, isLent)
				}
			})
		}
	}
}
