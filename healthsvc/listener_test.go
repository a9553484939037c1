package healthsvc

import (
	"context"
	"net"
)

// MemoryListener is the listener of package fakemember.
type MemoryListener interface {
	net.Listener
	DialContext(context.Context) (net.Conn, error)
}

// ListenInMemory is set by fakemember_test.go. Package fakemember imports this one, so only an external test can import it.
var ListenInMemory func() MemoryListener

// localListener makes connections look like local ones, which may drain.
type localListener struct{ net.Listener }

func (l localListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return localConn{conn}, err
}

type localConn struct{ net.Conn }

func (localConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv6loopback} }
