package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"time"
)

// sniffTimeout is how long a new client may take for its TLS handshake and first bytes.
const sniffTimeout = 20 * time.Second

const (
	http1, http2 = "http/1.1", "h2" // Their names in ALPN.
	// prefaceStart begins an HTTP/2 connection. etcd too takes every such one in plain text for gRPC.
	prefaceStart = "PRI"
	tlsHandshake = 0x16 // The first byte of a TLS connection.
)

// protocol is what a client speaks, inside the gateway's TLS if there is any.
type protocol int

const (
	protocolGRPC protocol = iota
	protocolTLS
	protocolOther
)

// sniff finds out what a client speaks, and returns a connection from which that can still be read.
func sniff(ctx context.Context, conn net.Conn, server *tls.Config) (net.Conn, protocol, error) {
	raw := conn
	_ = raw.SetDeadline(time.Now().Add(sniffTimeout))
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	if server != nil {
		conn = tls.Server(conn, preferringHTTP1(server))
	}
	first := make([]byte, len(prefaceStart))
	if _, err := io.ReadFull(conn, first); err != nil {
		return nil, 0, err
	}
	_ = raw.SetDeadline(time.Time{})
	conn = &sniffedConn{Conn: conn, unread: first}
	switch {
	case string(first) == prefaceStart:
		return conn, protocolGRPC, nil
	case first[0] == tlsHandshake:
		return conn, protocolTLS, nil
	}
	return conn, protocolOther, nil
}

// preferringHTTP1 leaves HTTP/2 to the clients that offer nothing else, which are those of gRPC.
func preferringHTTP1(server *tls.Config) *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		config := server
		if server.GetConfigForClient != nil {
			own, err := server.GetConfigForClient(hello)
			if err != nil {
				return nil, err
			}
			config = cmp.Or(own, server)
		}
		config = config.Clone()
		config.NextProtos = []string{http1, http2}
		return config, nil
	}}
}

type sniffedConn struct {
	net.Conn
	unread []byte
}

// Read implements net.Conn.
func (c *sniffedConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// handoff is the listener through which the gRPC server gets its connections.
type handoff struct {
	address net.Addr
	conns   chan net.Conn
	closed  context.Context
	close   context.CancelFunc
}

func newHandoff(address net.Addr) *handoff {
	h := &handoff{address: address, conns: make(chan net.Conn)}
	h.closed, h.close = context.WithCancel(context.Background())
	return h
}

// serve returns when the server has closed the connection.
func (h *handoff) serve(conn net.Conn) {
	ended := make(chan struct{})
	select {
	case h.conns <- notifyingConn{conn, sync.OnceFunc(func() { close(ended) })}:
		<-ended
	case <-h.closed.Done():
		conn.Close()
	}
}

// Accept implements net.Listener.
func (h *handoff) Accept() (net.Conn, error) {
	select {
	case conn := <-h.conns:
		return conn, nil
	case <-h.closed.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (h *handoff) Close() error {
	h.close()
	return nil
}

// Addr implements net.Listener.
func (h *handoff) Addr() net.Addr { return h.address }

type notifyingConn struct {
	net.Conn
	onClose func()
}

// Close implements net.Conn.
func (c notifyingConn) Close() error {
	defer c.onClose()
	return c.Conn.Close()
}
