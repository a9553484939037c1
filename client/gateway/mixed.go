package gateway

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/test/bufconn"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/client/gateway/internal/mux"
)

const (
	// mixedStopGrace ends before the gRPC server's. Clients then see a lost connection, and not a reset of each stream.
	mixedStopGrace = stopGrace - 100*time.Millisecond
	// maxIdleRelays is how many connections to members a mixed connection keeps for its next requests.
	maxIdleRelays = 16
	// slotWait lets a burst of requests beyond the connection limit take turns. Each looks for a slot every slotRetry.
	slotWait, slotRetry = time.Second, 50 * time.Millisecond
	// A pipe to the relay carries one request at a time, and the one to the gRPC server all calls.
	relayPipeSize, grpcPipeSize = 8 << 10, 128 << 10
)

var errConnectionLimit = errors.New("the gateway has reached its connection limit: make fewer requests at once, or raise --max-connections")

// mixedConn divides the requests of one HTTP/2 connection by their content type, as etcd does on a TLS port.
// It is a client of the gRPC server and of the relay, over pipes in memory, so their rules and limits apply.
// The relay gets HTTP/1.1, because a member without TLS takes all HTTP/2 for gRPC.
type mixedConn struct {
	toGRPC, toRelay *http.Transport
	ownSlot         *semaphore.Weighted // The client's slot covers one connection to a member.

	mu     sync.Mutex // Keeps a pipe from being opened after the wait for all has begun.
	closed context.Context
	pipes  sync.WaitGroup
}

// serveMixed returns when the connection and its pipes have ended.
func (m *grpcMode) serveMixed(ctx context.Context, client net.Conn) {
	closed, closePipes := context.WithCancel(context.WithoutCancel(ctx))
	c := &mixedConn{ownSlot: semaphore.NewWeighted(1), closed: closed}
	c.toGRPC = &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return c.openPipe(grpcPipeSize, m.serveGRPC) },
		Protocols:   onlyHTTP2(), MaxConnsPerHost: 1, DisableCompression: true,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: forward.StreamWindow},
	}
	c.toRelay = &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return c.openRelay(ctx, m) },
		MaxIdleConnsPerHost: maxIdleRelays, DisableCompression: true,
	}
	m.mu.Lock()
	m.mixed[c] = struct{}{}
	m.mu.Unlock()
	serveHTTP2(ctx, client, &httputil.ReverseProxy{
		Transport: c, BufferPool: copyBuffers{}, ErrorLog: unlogged, Rewrite: rewriteForPipe,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, "quorumwise: "+err.Error(), http.StatusServiceUnavailable)
		},
	})
	m.mu.Lock()
	delete(m.mixed, c)
	m.mu.Unlock()
	c.toRelay.CloseIdleConnections() // This also ends the waits for a slot.
	c.mu.Lock()
	closePipes()
	c.mu.Unlock()
	c.pipes.Wait()
}

// rewriteForPipe gives the transport the client's own request body. When a response ends, the transport closes that
// body and waits for its reader. ReverseProxy's wrapper does not interrupt the read, and so holds the trailers back.
func rewriteForPipe(r *httputil.ProxyRequest) {
	r.Out.URL.Scheme, r.Out.URL.Host = "http", "gateway"
	if r.Out.Body != nil {
		r.Out.Body = r.In.Body
	}
}

// RoundTrip implements http.RoundTripper.
func (c *mixedConn) RoundTrip(r *http.Request) (*http.Response, error) {
	if mux.IsGRPC(r.Header.Get("Content-Type")) {
		return c.toGRPC.RoundTrip(r)
	}
	return c.toRelay.RoundTrip(r)
}

// openRelay returns a pipe to the relay. Its slot is free as soon as it is closed, which takeSlot relies on.
func (c *mixedConn) openRelay(ctx context.Context, m *grpcMode) (net.Conn, error) {
	slots, err := c.awaitSlot(ctx, m)
	if err != nil {
		return nil, err
	}
	open, cancel := context.WithCancel(c.closed)
	release := sync.OnceFunc(func() {
		cancel()
		slots.Release(1)
	})
	pipe, err := c.openPipe(relayPipeSize, func(pipe net.Conn) {
		defer release()
		m.serveRelayed(open, pipe, mux.Other)
	})
	if err != nil {
		release()
		return nil, err
	}
	return mux.OnClose(pipe, release), nil
}

// awaitSlot counts further connections to members against the limit, as if the client had opened more of its own.
// It returns the semaphore to release. While it waits, the transport gives the request any connection that becomes idle.
func (c *mixedConn) awaitSlot(ctx context.Context, m *grpcMode) (*semaphore.Weighted, error) {
	for began := time.Now(); time.Since(began) < slotWait; {
		if c.ownSlot.TryAcquire(1) {
			return c.ownSlot, nil
		}
		if m.takeSlot() {
			return m.slots, nil
		}
		select {
		case <-time.After(slotRetry):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	m.noteRefusal()
	return nil, errConnectionLimit
}

// openPipe returns one end of a new pipe, and has the other end served.
func (c *mixedConn) openPipe(size int, serve func(net.Conn)) (net.Conn, error) {
	c.mu.Lock()
	if c.closed.Err() != nil {
		c.mu.Unlock()
		return nil, net.ErrClosed
	}
	// net.Pipe has no buffer, and both sides of HTTP/2 begin by writing.
	lis := bufconn.Listen(size)
	c.pipes.Go(func() {
		pipe, _ := lis.Accept() // Neither this nor Dial can fail, because lis is never closed.
		defer context.AfterFunc(c.closed, func() { pipe.Close() })()
		serve(pipe)
	})
	c.mu.Unlock()
	return lis.Dial()
}

// serveHTTP2 serves one connection, whose TLS has been taken off, until it ends or ctx does.
func serveHTTP2(ctx context.Context, client net.Conn, handler http.Handler) {
	server := &http.Server{
		Handler: handler, Protocols: onlyHTTP2(), MaxHeaderBytes: forward.MaxHeaderBytes, ErrorLog: unlogged,
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: 2 * forward.MaxCalls}, // As in the gRPC server.
	}
	lis := mux.NewHandoff(client.LocalAddr())
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(lis) }) // It fails only when it is stopped.
	running.Go(func() {
		<-ctx.Done()
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), mixedStopGrace)
		defer cancel()
		_ = server.Shutdown(grace)
		client.Close()
	})
	lis.Serve(client)
	stop()
	running.Wait()
}

func onlyHTTP2() *http.Protocols {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	return &p
}

// unlogged takes what net/http says about broken connections, which any client could fill the log with.
var unlogged = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)

// copyBuffers is an httputil.BufferPool. The buffers are small because each open stream holds one.
type copyBuffers struct{}

type copyBuffer [8 << 10]byte

var copyBufferPool = sync.Pool{New: func() any { return new(copyBuffer) }}

// Get implements httputil.BufferPool.
func (copyBuffers) Get() []byte { return copyBufferPool.Get().(*copyBuffer)[:] }

// Put implements httputil.BufferPool.
func (copyBuffers) Put(buffer []byte) { copyBufferPool.Put((*copyBuffer)(buffer)) }
