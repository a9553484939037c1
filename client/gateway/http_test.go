package gateway

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/client/gateway/internal/mux"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// These tests are about HTTP/2 connections with several kinds of request. Their GET requests are all passed to the member.

// slowPath is answered late enough for concurrent requests to overlap.
const slowPath = "/slow"

// mixedGateway is a gateway with TLS in front of a member whose watches never end, and which refuses other gRPC calls.
type mixedGateway struct {
	*testing.T
	client *http.Transport
	stop   func()
}

// dialableListener is a listener that also makes the connections of its clients.
type dialableListener interface {
	net.Listener
	DialContext(context.Context) (net.Conn, error)
}

// playMixed runs a test with a mixedGateway in a bubble, which ends well only if no goroutine is left.
func playMixed(t *testing.T, maxConnections int, test func(mixedGateway)) {
	playMixedWith(t, Config{MaxConnections: maxConnections, GRPC: &GRPCConfig{}}, test)
}

// playMixedWith adds the member and TLS to a configuration of the gRPC mode.
func playMixedWith(t *testing.T, c Config, test func(mixedGateway)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // The picker releases its connections within a second.
		test(startMixedGateway(t, c, fakemember.Listen()))
	})
}

func startMixedGateway(t *testing.T, c Config, lis dialableListener) mixedGateway {
	member := fakemember.Listen()
	etcd := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		if r.Header.Get("Upgrade") != "" {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			io.Copy(io.Discard, conn)
			return
		}
		if r.URL.Path == slowPath {
			time.Sleep(100 * time.Millisecond)
		}
		if !strings.Contains(strings.ToLower(r.URL.Path), "watch") {
			w.Header().Set("Grpc-Status", "3")
			return
		}
		w.Write(make([]byte, 5)) // In gRPC this is an empty message.
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})}
	etcd.Protocols.SetHTTP1(true)
	etcd.Protocols.SetUnencryptedHTTP2(true)
	go etcd.Serve(member)
	t.Cleanup(func() { etcd.Close() })

	server, config := newTLS(t)
	c.Endpoints = three[:1]
	c.NoDiscovery = true
	c.GRPC.ServerTLS = server
	seeds, err := c.source().Read()
	if err != nil {
		t.Fatal(err)
	}
	gateway := newGateway(c, lis)
	gateway.dialer = func(ctx context.Context, _ string) (net.Conn, error) { return member.DialContext(ctx) }
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { gateway.run(ctx, seeds) })
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return lis.DialContext(ctx) }
	g := mixedGateway{t, &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true, DialContext: dial}, func() {
		cancel()
		running.Wait()
	}}
	t.Cleanup(g.stop)
	return g
}

func (g mixedGateway) get(path string, header http.Header) (*http.Response, error) {
	request, err := http.NewRequestWithContext(g.Context(), http.MethodGet, "https://127.0.0.1"+path, nil)
	if err != nil {
		g.Fatal(err)
	}
	request.Header = header
	return g.client.RoundTrip(request)
}

func (g mixedGateway) expect(path string, want int) *http.Response {
	g.Helper()
	response, err := g.get(path, http.Header{})
	if err != nil || response.StatusCode != want || response.ProtoMajor != 2 {
		g.Fatalf("%s: got %v, %v; want %d over HTTP/2", path, response, err, want)
	}
	return response
}

// openStream makes a gRPC call whose request does not end.
func (g mixedGateway) openStream(method string) *http.Response {
	g.Helper()
	body, sending := io.Pipe()
	g.Cleanup(func() { sending.Close() })
	request, err := http.NewRequestWithContext(g.Context(), http.MethodPost, "https://127.0.0.1"+method, body)
	if err != nil {
		g.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/grpc")
	response, err := g.client.RoundTrip(request)
	if err != nil {
		g.Fatal(err)
	}
	return response
}

func TestMixedConnectionKeepsTheConnectionLimit(t *testing.T) {
	logged := captureLog(t)
	playMixed(t, 2, func(g mixedGateway) {
		g.expect("/v3/watch", http.StatusOK)
		g.expect("/v3/watch", http.StatusOK)
		if text, _ := io.ReadAll(g.expect("/v3/watch", http.StatusServiceUnavailable).Body); !bytes.Contains(text, []byte("--max-connections")) {
			g.Errorf("the refusal says %q", text)
		}
		if g.stop(); !strings.Contains(logged.String(), "connection limit reached") {
			g.Errorf("the log says:\n%s", logged)
		}
	})
}

// withNewClient returns the gateway as a further client sees it, which has connected.
func (g mixedGateway) withNewClient() mixedGateway {
	g.Helper()
	g.client = &http.Transport{TLSClientConfig: g.client.TLSClientConfig.Clone(), ForceAttemptHTTP2: true, DialContext: g.client.DialContext}
	g.Cleanup(g.client.CloseIdleConnections)
	g.expect("/health", http.StatusOK)
	return g
}

// withHTTP1Client returns the gateway as a client without HTTP/2 sees it. It must precede the first request.
func (g mixedGateway) withHTTP1Client() mixedGateway {
	g.client = &http.Transport{TLSClientConfig: g.client.TLSClientConfig, DialContext: g.client.DialContext}
	return g
}

func TestBurstOfJSONRequestsLeavesRoomForOtherClients(t *testing.T) {
	playMixed(t, 40, func(g mixedGateway) {
		var burst sync.WaitGroup
		for _, client := range []mixedGateway{g.withNewClient(), g.withNewClient(), g.withNewClient()} {
			for range 16 {
				burst.Go(func() {
					if response, err := client.get(slowPath, http.Header{}); err != nil || response.StatusCode != http.StatusOK {
						g.Errorf("a request of the burst got %v, %v", response, err)
					}
				})
			}
		}
		burst.Wait()
		for range 30 {
			g.withNewClient()
		}
	})
}

func TestMixedConnectionKeepsTheHeaderLimit(t *testing.T) {
	playMixed(t, 10, func(g mixedGateway) {
		g.expect("/health", http.StatusOK)
		if response, err := g.get("/health", http.Header{"Large": {strings.Repeat("x", 2*forward.MaxHeaderBytes)}}); err == nil && response.StatusCode == http.StatusOK {
			g.Error("a large header was accepted")
		}
	})
}

func TestMixedConnectionEndsAStreamThatTheClientKeepsOpen(t *testing.T) {
	playMixed(t, 10, func(g mixedGateway) {
		response := g.openStream("/some.Service/Refused")
		if _, err := io.ReadAll(response.Body); err != nil || response.Trailer.Get("Grpc-Status") != "3" {
			g.Errorf("got %v, %v; want the member's error", response.Trailer, err)
		}
	})
}

func TestMixedConnectionsEndWithTheGateway(t *testing.T) {
	playMixed(t, 10, func(g mixedGateway) {
		watch, stream := g.expect("/v3/watch", http.StatusOK), g.openStream("/some.Service/Watch")
		g.stop()
		if _, err := io.ReadAll(stream.Body); err == nil || strings.Contains(err.Error(), "INTERNAL_ERROR") {
			g.Errorf("the stream ends with %v, want a lost connection", err)
		}
		if _, err := io.ReadAll(watch.Body); err == nil {
			g.Error("the JSON watch ends as if it were complete")
		}
		synctest.Wait()
		stacks := make([]byte, 1<<20)
		if all := stacks[:runtime.Stack(stacks, true)]; bytes.Contains(all, []byte("httputil.")) || bytes.Contains(all, []byte("persistConn")) {
			g.Errorf("goroutines are left:\n%s", all)
		}
	})
}

// The HTTP server limits the time for the first headers. That deadline must not end what follows on the connection.
func TestStreamOverHTTP2OutlastsTheTimeForHeaders(t *testing.T) {
	server, config := newTLS(t)
	play(t, Config{Endpoints: three, GRPC: &GRPCConfig{ServerTLS: server}}, "", func(s *story) {
		s.Cleanup(func() { time.Sleep(time.Second) }) // The picker releases its connections within a second.
		dials := 0
		client := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			dials++
			return s.lis.DialContext(ctx)
		}}
		defer client.CloseIdleConnections()
		for range 2 {
			response, err := (&http.Client{Transport: client}).Post("https://127.0.0.1"+pb.KV_Put_FullMethodName, "application/grpc", bytes.NewReader(make([]byte, 5)))
			if err != nil {
				s.Fatal(err)
			}
			if _, err := io.ReadAll(response.Body); err != nil || response.Trailer.Get("Grpc-Status") != "0" || dials != 1 {
				s.Errorf("got %v, %v after %d dials", response.Trailer, err, dials)
			}
			time.Sleep(2 * mux.SniffTimeout)
		}
	})
}

func TestWebSocketEndsWithTheGateway(t *testing.T) {
	playMixed(t, 10, func(g mixedGateway) {
		g = g.withHTTP1Client()
		response, err := g.get("/v3/watch", http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}})
		if err != nil || response.StatusCode != http.StatusSwitchingProtocols {
			g.Fatalf("got %v, %v", response, err)
		}
		g.stop()
		if _, err := io.ReadAll(response.Body); err != nil {
			g.Error(err)
		}
	})
}

func TestStreamThatIsNotReadHoldsUpNoOtherRequestOfItsConnection(t *testing.T) {
	playMixed(t, 10, func(g mixedGateway) {
		g.expect("/version", http.StatusOK)
		ctx, cancel := context.WithTimeout(g.Context(), 5*time.Second)
		defer cancel()
		post := func(path, contentType string, body io.Reader) {
			request, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://127.0.0.1"+path, body)
			request.Header.Set("Content-Type", contentType)
			if _, err := g.client.RoundTrip(request); err != nil {
				g.Fatalf("%s: %v", path, err)
			}
		}
		message := append([]byte{0, 0, 1, 0, 0}, make([]byte, 1<<16)...)
		unread := bytes.NewReader(bytes.Repeat(message, 100))
		post("/service/Watch", "application/grpc", unread)
		if synctest.Wait(); unread.Len() == 0 {
			g.Fatal("the stream is not blocked")
		}
		post("/v2/keys/a", "text/plain", bytes.NewReader(message))
	})
}
