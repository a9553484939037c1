// Package mux is for the gateway, and hands each new connection to the server for the protocol that it speaks.
package mux

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"golang.org/x/net/http2"
)

// SniffTimeout is how long a new client may take for its TLS handshake and first bytes.
const SniffTimeout = 20 * time.Second

// These are the names of the protocols in a TLS handshake (ALPN).
const alpnHTTP1, alpnHTTP2 = "http/1.1", "h2"

const (
	// prefaceStart begins an HTTP/2 connection. etcd too takes every such one in plain text for gRPC.
	prefaceStart = "PRI"
	tlsHandshake = 0x16 // The first byte of a TLS connection.
)

// Protocol is what a client speaks, inside the gateway's TLS if there is any.
type Protocol int

// The protocols that the gateway tells apart.
const (
	GRPC Protocol = iota // HTTP/2 that carries only gRPC calls.
	HTTP                 // Anything else. With HTTP/2, it may carry gRPC calls too.
)

// ErrUnexpectedTLS means that a client speaks TLS to a gateway that has no certificate.
var ErrUnexpectedTLS = errors.New("the client speaks TLS")

// Sniff finds out what a client speaks, and returns a connection from which that can still be read.
func Sniff(ctx context.Context, conn net.Conn, server *tls.Config) (net.Conn, Protocol, error) {
	raw := conn
	_ = raw.SetDeadline(time.Now().Add(SniffTimeout))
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
	case first[0] == tlsHandshake && server == nil:
		return nil, 0, ErrUnexpectedTLS
	case string(first) != prefaceStart:
		return &sniffedConn{conn, first}, HTTP, nil
	case server == nil:
		return &sniffedConn{conn, first}, GRPC, nil
	}
	preface := first[:cap(first)]
	if _, err := io.ReadFull(conn, preface[len(first):]); err != nil {
		return nil, 0, err
	}
	o := opening{offersHTTP1: slices.Contains(offered, alpnHTTP1)}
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
		config.NextProtos = []string{alpnHTTP2, alpnHTTP1}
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

// CloseWrite passes a half-close on.
func (c *sniffedConn) CloseWrite() error { return CloseWrite(c.Conn) }

// CloseWrite ends the sending half of a connection, if that is possible. An HTTP server does so after it has refused a
// request that it has not read, so that the client gets the whole response before the reset.
func CloseWrite(conn net.Conn) error {
	if halves, ok := conn.(interface{ CloseWrite() error }); ok {
		return halves.CloseWrite()
	}
	return errors.ErrUnsupported
}
