package gateway

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/client/gateway/internal/jsonapi"
	"github.com/quorumwise/quorumwise/client/gateway/internal/mux"
	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
)

// httpStopGrace ends before the gRPC server's. Clients then see a lost connection, and not a reset of each stream.
const httpStopGrace = stopGrace - 100*time.Millisecond

// noHost stands in for the Host header that HTTP/1.0 may lack, and that a request to a member needs. etcd's whitelist
// reads it as an empty name too.
const noHost = ":0"

// httpServer serves the connections of the gRPC mode that are not only gRPC. It divides their requests as etcd does on
// a TLS port: into gRPC calls, the JSON API, and the rest, which a member gets.
type httpServer struct {
	server  *http.Server
	handoff *mux.Handoff
	calls   *forward.Server
	json    *jsonapi.Handler
	relay   *relay.Relay
	// beforeRelay is called for each request that goes to a member.
	beforeRelay func(*http.Request)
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
func newHTTPServer(address net.Addr, calls *forward.Server, toMembers *relay.Relay, api jsonapi.Config, beforeRelay func(*http.Request)) *httpServer {
	s := &httpServer{handoff: mux.NewHandoff(address), calls: calls, relay: toMembers, beforeRelay: beforeRelay}
	api.Channel, api.ToMember, api.Members, api.Dial = calls.Local(), http.HandlerFunc(s.passToMember), toMembers.Endpoints, toMembers.DialEndpoint
	s.json = jsonapi.New(api)
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true) // Package mux has taken the TLS off.
	s.server = &http.Server{
		Handler: s, Protocols: &protocols, ErrorLog: relay.Unlogged,
		MaxHeaderBytes: forward.MaxHeaderBytes, ReadHeaderTimeout: mux.SniffTimeout,
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: forward.MaxStreams},
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, httpClientKey{}, mux.Unwrap(conn))
		},
	}
	return s
}

// run serves until ctx ends, and then gives the requests in flight a moment to finish.
func (s *httpServer) run(ctx context.Context) {
	defer s.json.Close()
	// The server forgets a connection that has become a WebSocket, so only the context of its request can end it.
	requests, endRequests := context.WithCancel(context.WithoutCancel(ctx))
	defer endRequests()
	s.server.BaseContext = func(net.Listener) context.Context { return requests }
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { _ = s.server.Serve(s.handoff) }) // It fails only when it is stopped.
	<-ctx.Done()
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), httpStopGrace)
	defer cancel()
	_ = s.server.Shutdown(grace)
	_ = s.server.Close()
}

// serve returns when the connection has ended.
func (s *httpServer) serve(conn net.Conn) {
	client := httpClient{forward.Count(conn), conn, sync.OnceValue(s.relay.NewHTTPClient)}
	s.handoff.Serve(client)
	client.toMember().Close()
}

// ServeHTTP implements http.Handler.
func (s *httpServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 2 && mux.IsGRPC(r.Header.Get("Content-Type")) {
		s.calls.ServeHTTP(w, r)
		return
	}
	r.Host = cmp.Or(r.Host, noHost)
	s.json.ServeHTTP(w, r)
}

func (s *httpServer) passToMember(w http.ResponseWriter, r *http.Request) {
	s.beforeRelay(r)
	r.Context().Value(httpClientKey{}).(httpClient).toMember().ServeHTTP(w, r)
}

// dependsOnRelay reports whether a request needs a quorum, and has only the relay's failover.
func dependsOnRelay(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/v2/keys") || strings.EqualFold(r.Header.Get("Upgrade"), "websocket")
}
