package dial

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// readTCPState reports false unless conn is an open TCP socket.
func readTCPState(conn net.Conn) (state tcpState, ok bool) {
	socket, isSocket := conn.(syscall.Conn)
	if !isSocket {
		return tcpState{}, false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return tcpState{}, false
	}
	_ = raw.Control(func(fd uintptr) {
		// In this order, an acknowledgement in between overstates what was written instead of hiding a write.
		queued, queueErr := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		// A sandbox may fill in only a part of the structure. A zero would then read as "just now"
		// for ever, so the segment size, which a real kernel always reports, vouches for the rest.
		if ok = queueErr == nil && err == nil && info.Rcv_mss > 0; ok {
			state = tcpState{
				lastReceived: time.Now().Add(-time.Duration(info.Last_data_recv) * time.Millisecond),
				received:     info.Bytes_received,
				acked:        info.Bytes_acked, written: info.Bytes_acked + uint64(queued), backoffs: int(max(info.Backoff, info.Retransmits, info.Probes)),
			}
		}
	})
	return state, ok
}
