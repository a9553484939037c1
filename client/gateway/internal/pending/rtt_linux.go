package pending

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// kernelRTT returns the lowest RTT of a TCP connection. The smoothed one would include delayed acknowledgements.
// It is zero for a connection that has been closed.
func kernelRTT(conn net.Conn) (rtt time.Duration, known bool) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return 0, false
	}
	if socket, err := tcp.SyscallConn(); err == nil {
		_ = socket.Control(func(fd uintptr) {
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				rtt = time.Duration(info.Min_rtt) * time.Microsecond
			}
		})
	}
	return rtt, true
}
