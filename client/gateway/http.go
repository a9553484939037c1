package gateway

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/client/gateway/internal/jsonapi"
	"github.com/quorumwise/quorumwise/client/gateway/internal/mux"
	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
)

// noHost stands in for the Host header that HTTP/1.0 may lack, and that a request to a member needs. etcd's whitelist
// reads it as an empty name too.
const noHost = ":0"

// httpConnWindow is the largest that net/http allows. With the default, one stream that is not read would block all others.
const httpConnWindow = 4<<20 - 1

// httpServer serves the connections of the gRPC mode that are not only gRPC. It divides their requests as etcd does on
// a TLS port: into gRPC calls, the JSON API, and the rest, which a member gets.
type httpServer struct {
	server  *http.Server
	handoff *mux.Handoff
	calls   *forward.Server
	json    *jsonapi.Handler
	relay   *relay.Relay
	pages   pageGuard
	// beforeRelay is called for each request that goes to a member, and can refuse it.
	beforeRelay func(*http.Request) error
	// endRequests cancels the contexts of all requests. Nothing else ends a WebSocket, whose connection the server forgets.
	endRequests context.CancelFunc
	isStopping  atomic.Bool
}

// httpClient is the connection of one client.
type httpClient struct {
	net.Conn
	sniffed  net.Conn // What package forward has wrapped.
	toMember func() *relay.HTTPClient
}

// CloseWrite passes a half-close on.
func (c httpClient) CloseWrite() error { return mux.CloseWrite(c.sniffed) }

type httpClientKey struct{}

// newHTTPServer completes the configuration of the JSON API with the ways to the channel and to the members.
func newHTTPServer(address net.Addr, calls *forward.Server, toMembers *relay.Relay, api jsonapi.Config, beforeRelay func(*http.Request) error) *httpServer {
	s := &httpServer{handoff: mux.NewHandoff(address), calls: calls, relay: toMembers, beforeRelay: beforeRelay}
	api.Channel, api.ToMember, api.Members, api.Dial = calls.Local(), http.HandlerFunc(s.passToMember), toMembers.Endpoints, toMembers.DialEndpoint
	api.AdmitMemberJob = calls.AdmitMemberJob
	s.json = jsonapi.New(api)
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true) // Package mux has taken the TLS off.
	requests, endRequests := context.WithCancel(context.Background())
	s.endRequests = endRequests
	s.server = &http.Server{
		Handler: s, Protocols: &protocols, ErrorLog: relay.Unlogged,
		MaxHeaderBytes: forward.MaxHeaderBytes, ReadHeaderTimeout: mux.SniffTimeout,
		HTTP2:       &http.HTTP2Config{MaxConcurrentStreams: forward.MaxStreams, MaxReceiveBufferPerConnection: httpConnWindow},
		BaseContext: func(net.Listener) context.Context { return requests },
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, httpClientKey{}, mux.Unwrap(conn))
		},
	}
	return s
}

// run serves until the server is shut down, which is its only error.
func (s *httpServer) run() { _ = s.server.Serve(s.handoff) }

// close ends all connections and requests.
func (s *httpServer) close() {
	_ = s.server.Close()
	s.endRequests()
	s.json.Close()
}

// serve returns when the connection has ended.
func (s *httpServer) serve(conn net.Conn) {
	client := httpClient{s.calls.Count(conn), conn, sync.OnceValue(s.relay.NewHTTPClient)}
	s.handoff.Serve(client)
	client.toMember().Close()
}

// ServeHTTP implements http.Handler.
func (s *httpServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := s.pages.check(r); err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	if r.ProtoMajor == 2 && mux.IsGRPC(r.Header.Get("Content-Type")) {
		s.calls.ServeHTTP(w, r)
		return
	}
	defer beginRequest(s.calls.Work(), r)()
	if s.isStopping.Load() && r.ProtoMajor == 1 && !isWebSocket(r) {
		// HTTP/1 has no GOAWAY. A busy client would send its next request just as its idle connection is closed.
		w.Header().Set("Connection", "close")
	}
	r.Host = cmp.Or(r.Host, noHost)
	s.json.ServeHTTP(forward.CountUnread(w, r), r)
}

func (s *httpServer) passToMember(w http.ResponseWriter, r *http.Request) {
	if err := s.beforeRelay(r); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	r.Context().Value(httpClientKey{}).(httpClient).toMember().ServeHTTP(w, r)
}

// dependsOnRelay reports whether a request needs a quorum, and has only the relay's failover.
func dependsOnRelay(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/v2/keys") || isWebSocket(r)
}

func isWebSocket(r *http.Request) bool {
	return strings.EqualFold(r.Header.Get("Upgrade"), "websocket")
}
