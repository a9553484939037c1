package dial

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// maxUserTimeoutMillis is how long bytes may stay unacknowledged before their connection ends. TCP
// would retransmit them for minutes, and so deliver writes that the application has given up.
const maxUserTimeoutMillis = 2000

// limitUserTimeout lowers TCP_USER_TIMEOUT. It leaves a lower value and other kinds of socket alone.
func limitUserTimeout(socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		millis, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
		if err == nil && (millis == 0 || millis > maxUserTimeoutMillis) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, maxUserTimeoutMillis)
		}
	})
}
