package dial

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// kernelLastReceived returns when conn last received data, or false unless it is an open TCP socket.
func kernelLastReceived(conn net.Conn) (last time.Time, ok bool) {
	socket, isSocket := conn.(syscall.Conn)
	if !isSocket {
		return time.Time{}, false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return time.Time{}, false
	}
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		// A sandbox may fill in only a part of the structure. A zero would then read as "just now"
		// for ever, so the segment size, which a real kernel always reports, vouches for the rest.
		if err == nil && info.Rcv_mss > 0 {
			last, ok = time.Now().Add(-time.Duration(info.Last_data_recv)*time.Millisecond), true
		}
	})
	return last, ok
}
