package command

import (
	"io"
	"net"

	"google.golang.org/grpc/credentials"
)

// lingeringCredentials are those of a server whose TLS alert always reaches the client.
//
// In TLS 1.3 a client starts to write before the server has judged its certificate. A server that closes with those
// bytes unread resets the connection, and the client's next write may fail before it has read the alert.
type lingeringCredentials struct {
	credentials.TransportCredentials
}

// ServerHandshake reads a refused connection to its end. gRPC closes it afterwards.
func (c lingeringCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	handshaking := &handshakingConn{Conn: raw}
	conn, info, err := c.TransportCredentials.ServerHandshake(handshaking)
	if err != nil {
		_ = raw.(*net.TCPConn).CloseWrite()
		_, _ = io.Copy(io.Discard, raw)
		return nil, nil, err
	}
	handshaking.established = true
	return conn, info, nil
}

// handshakingConn cannot be closed until the handshake has succeeded.
type handshakingConn struct {
	net.Conn
	established bool
}

func (c *handshakingConn) Close() error {
	if !c.established {
		return nil
	}
	return c.Conn.Close()
}
