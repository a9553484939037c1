package relay

import (
	"cmp"
	"crypto/tls"
	"io"
	"net"
)

// forwardHello copies the first bytes of a client to its member. If they are a TLS ClientHello, it returns the host
// that the client has dialled. TLS does not carry an IP address, so the one that the client has reached stands in.
func forwardHello(member io.Writer, client net.Conn) (host string) {
	readHost := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		host = cmp.Or(hello.ServerName, hostOf(client.LocalAddr().String()))
		return nil, io.EOF
	}
	// The handshake always fails. If a connection has, the next copy finds that out.
	_ = tls.Server(tappedConn{client, io.TeeReader(client, member)}, &tls.Config{GetConfigForClient: readHost}).Handshake()
	return host
}

// tappedConn lets package tls parse what a client sends, and keeps it from answering.
type tappedConn struct {
	net.Conn
	tap io.Reader
}

// Read implements net.Conn.
func (c tappedConn) Read(p []byte) (int, error) { return c.tap.Read(p) }

// Write implements net.Conn.
func (c tappedConn) Write(p []byte) (int, error) { return len(p), nil }

// hostOf takes the port off an address, if it has one.
func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}
