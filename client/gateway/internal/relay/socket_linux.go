package relay

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// deadAfter is how long a member may leave bytes unacknowledged before its connection ends. Checks have
// their own connections, and would not notice that. It outlasts five retransmissions.
const deadAfter = 14 * time.Second

// limitRetransmissions has the kernel close a TCP connection to a member when sent bytes stay unacknowledged for deadAfter.
// It leaves other kinds of connection alone.
func limitRetransmissions(conn net.Conn) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	if socket, err := tcp.SyscallConn(); err == nil {
		_ = socket.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadAfter.Milliseconds()))
		})
	}
}
