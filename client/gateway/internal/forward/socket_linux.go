package forward

import (
	"net"

	"golang.org/x/sys/unix"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

// acknowledgedBytes returns how much the peer of a TCP connection has received. A sandbox may report zero for any connection.
func acknowledgedBytes(conn net.Conn) (bytes memory.Bytes, isKnown bool) {
	tcp, isTCP := conn.(*net.TCPConn)
	if !isTCP {
		return 0, false
	}
	if socket, err := tcp.SyscallConn(); err == nil {
		_ = socket.Control(func(fd uintptr) {
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				bytes = memory.Bytes(info.Bytes_acked)
			}
		})
	}
	return bytes, bytes > 0
}
