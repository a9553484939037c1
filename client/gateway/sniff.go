package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http2"
)

// sniffTimeout is how long a new client may take for its TLS handshake and first bytes.
const sniffTimeout = 20 * time.Second

// alpn names the protocol inside a TLS connection.
type alpn string

const (
	noTLS     alpn = ""
	alpnHTTP1 alpn = "http/1.1"
	alpnHTTP2 alpn = "h2"
)

const (
	// prefaceStart begins an HTTP/2 connection. etcd too takes every such one in plain text for gRPC.
	prefaceStart = "PRI"
	tlsHandshake = 0x16 // The first byte of a TLS connection.
)

// protocol is what a client speaks, inside the gateway's TLS if there is any.
type protocol int

const (
	protocolGRPC  protocol = iota
	protocolMixed          // HTTP/2 that may carry both gRPC calls and other requests.
	protocolHTTP2          // HTTP/2 whose first request is not gRPC.
	protocolTLS
	protocolOther
)

// sniff finds out what a client speaks, and returns a connection from which that can still be read.
func sniff(ctx context.Context, conn net.Conn, server *tls.Config) (net.Conn, protocol, error) {
	raw := conn
	_ = raw.SetDeadline(time.Now().Add(sniffTimeout))
	defer raw.SetDeadline(time.Time{})
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	var offered []string
	if server != nil {
		conn = tls.Server(conn, preferringHTTP2(server, &offered))
	}
	first := make([]byte, len(prefaceStart), len(http2.ClientPreface))
	if _, err := io.ReadFull(conn, first); err != nil {
		return nil, 0, err
	}
	switch {
	case first[0] == tlsHandshake:
		return &sniffedConn{conn, first}, protocolTLS, nil
	case string(first) != prefaceStart:
		return &sniffedConn{conn, first}, protocolOther, nil
	case server == nil:
		return &sniffedConn{conn, first}, protocolGRPC, nil
	}
	preface := first[:cap(first)]
	if _, err := io.ReadFull(conn, preface[len(first):]); err != nil {
		return nil, 0, err
	}
	o := opening{offersHTTP1: slices.Contains(offered, string(alpnHTTP1))}
	frames, err := o.read(conn)
	return &sniffedConn{conn, append(preface, frames...)}, o.protocol(), err
}

// preferringHTTP2 selects the protocol as etcd does, and stores what the client has offered.
func preferringHTTP2(server *tls.Config, offered *[]string) *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		*offered = hello.SupportedProtos
		config := server
		if server.GetConfigForClient != nil {
			own, err := server.GetConfigForClient(hello)
			if err != nil {
				return nil, err
			}
			config = cmp.Or(own, server)
		}
		config = config.Clone()
		config.NextProtos = []string{string(alpnHTTP2), string(alpnHTTP1)}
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
	if c.unread = c.unread[n:]; len(c.unread) == 0 {
		c.unread = nil // The connection may last, and an empty slice would keep the buffer.
	}
	return n, nil
}

// handoff is the listener through which a server gets its connections.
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
