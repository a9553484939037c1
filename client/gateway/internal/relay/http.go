package relay

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// slotWait lets a burst of requests beyond the connection limit take turns.
	slotWait = time.Second
	// idleTimeout ends the connection to a member of a client that passes it nothing more, as after asking for /version.
	idleTimeout = time.Minute
)

var errConnectionLimit = errors.New("the gateway has reached its connection limit: make fewer requests at once, or raise --max-connections")

// HTTPClient passes requests of one client's connection to a member as they are, including an upgrade to WebSocket.
// Requests that follow each other go to the same member until that is ejected, so a client of v2 reads its own writes.
// The member gets HTTP/1.1, because without TLS it takes all HTTP/2 for gRPC.
type HTTPClient struct {
	transport *http.Transport
	proxy     *httputil.ReverseProxy
	writes    atomic.Int64 // The requests in flight for which [mayWrite] holds.
}

// NewHTTPClient returns the handler for one client's connection, which has to be closed. It has its own connections to
// members, and makes the first with its first request. The connections of all such handlers together are limited, see
// [Relay.dialForHTTP].
func (r *Relay) NewHTTPClient() *HTTPClient {
	c := &HTTPClient{}
	c.transport = &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return r.dialForHTTP(ctx, c) },
		MaxIdleConnsPerHost: 1, IdleConnTimeout: idleTimeout, DisableCompression: true,
	}
	c.proxy = &httputil.ReverseProxy{Transport: c.transport, Rewrite: keepRequest, ErrorLog: Unlogged, ErrorHandler: reportFailure}
	return c
}

// Unlogged takes what net/http says about broken connections, which any client could fill the log with.
var Unlogged = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)

// ServeHTTP implements http.Handler.
func (c *HTTPClient) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if mayWrite(r) {
		c.writes.Add(1)
		defer c.writes.Add(-1)
	}
	c.proxy.ServeHTTP(w, r)
}

// mayWrite reports whether a request needs a hold. A WebSocket begins with a GET too, and can carry any call.
func mayWrite(r *http.Request) bool {
	return r.Method != http.MethodGet || r.Header.Get("Upgrade") != ""
}

// Close ends the connections to members, each as soon as it has no request.
func (c *HTTPClient) Close() { c.transport.CloseIdleConnections() }

// keepRequest undoes what ReverseProxy changes by default. The host in the URL only names the transport's pool.
func keepRequest(r *httputil.ProxyRequest) {
	r.Out.URL.Scheme, r.Out.URL.Host, r.Out.URL.RawQuery = "http", "member", r.In.URL.RawQuery
	if !r.In.ProtoAtLeast(1, 1) {
		// etcd ignores this in HTTP/1.0. On our connection it would send status 100, which such a client takes for the response.
		r.Out.Header.Del("Expect")
	}
}

// reportFailure closes a connection of HTTP/1, as a member that fails does. Clients then try their next endpoint.
// A connection of HTTP/2 carries other requests too.
func reportFailure(w http.ResponseWriter, r *http.Request, err error) {
	if r.ProtoMajor == 1 {
		panic(http.ErrAbortHandler)
	}
	http.Error(w, "quorumwise: "+err.Error(), http.StatusServiceUnavailable)
}

// dialForHTTP returns a connection to a member, which ends when that member is ejected. It counts against the limit,
// because a client of HTTP/2 needs one for each concurrent request. While --max-connections of them are open, a further
// request waits for slotWait, and then fails as [reportFailure] says: with status 503 in HTTP/2.
func (r *Relay) dialForHTTP(ctx context.Context, owner *HTTPClient) (net.Conn, error) {
	waiting, cancel := context.WithTimeout(ctx, slotWait)
	defer cancel()
	if r.httpSlots.Acquire(waiting, 1) != nil {
		if ctx.Err() == nil {
			r.config.OnLimit()
		}
		return nil, errConnectionLimit
	}
	c, err := r.connect(ctx, nil, owner)
	if err != nil {
		r.httpSlots.Release(1)
		return nil, err
	}
	conn := meteredConn{c.member, c, sync.OnceFunc(func() {
		c.member.Close()
		r.finish(c, r.config.MemberTLS != nil, false)
		r.httpSlots.Release(1)
	})}
	return r.secure(ctx, conn, c.endpoint)
}

// meteredConn is the member's side of a connection whose client is the gateway itself.
type meteredConn struct {
	net.Conn
	connection *connection
	close      func()
}

// Read implements net.Conn.
func (m meteredConn) Read(p []byte) (int, error) {
	n, err := m.Conn.Read(p)
	m.connection.download.received(n)
	return n, err
}

// Write implements net.Conn.
func (m meteredConn) Write(p []byte) (int, error) {
	m.connection.download.sent(len(p))
	return m.connection.toMember.Write(p)
}

// Close implements net.Conn.
func (m meteredConn) Close() error {
	m.close()
	return nil
}
