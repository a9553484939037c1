// Package sockdiag is for the shim, and lists and resets the TCP connections of any process in this network namespace,
// through Linux's sock_diag interface.
package sockdiag

import (
	"errors"
	"net"
	"net/netip"
	"time"
)

// Conn is an established TCP connection.
type Conn struct {
	Host    netip.Addr    // the remote address
	Pending bool          // it holds data that is unsent or unacknowledged
	Silent  time.Duration // the time since the last acknowledgment
	Reset   func() error  // aborts the connection and discards its data; needs CAP_NET_ADMIN
}

// Ports selects connections. Zero matches any port.
type Ports struct{ Local, Remote uint16 }

// CheckReset returns an error if this process cannot reset connections. It tries one of its own.
func CheckReset() error {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer lis.Close()
	conn, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	found, err := List(Ports{Local: port(conn.LocalAddr()), Remote: port(lis.Addr())})
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return errors.New("the kernel does not list TCP connections")
	}
	return found[0].Reset()
}

func port(a net.Addr) uint16 { return uint16(a.(*net.TCPAddr).Port) }
