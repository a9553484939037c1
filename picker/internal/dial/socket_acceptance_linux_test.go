//go:build acceptance

package dial

import (
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// This test waits for the kernel's retransmissions in real time.

// deafen makes the kernel discard every packet that arrives for a connection.
func deafen(t *testing.T, conn net.Conn) {
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	_ = raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyAnAbandonedWriteThatIsStuckCausesAReset(t *testing.T) {
	for name, tt := range map[string]struct{ lost, abandoned bool }{
		"stuck and abandoned": {true, true}, "stuck, but awaited": {true, false}, "abandoned, but acknowledged": {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ours, theirs := socketPair(t)
			socket, conn := Observe(ours)
			if tt.lost {
				deafen(t, theirs)
			}
			_, _ = conn.Write([]byte("write"))
			if tt.abandoned {
				socket.AbandonWrite()
			}
			if !tt.lost { // A later outage concerns other calls only.
				time.Sleep(4 * ackPollInterval)
				deafen(t, theirs)
				_, _ = conn.Write([]byte("another"))
			}
			time.Sleep(2 * time.Second)
			if _, open := readTCPState(conn); open == (tt.lost && tt.abandoned) {
				t.Errorf("the connection is open: %t", open)
			}
		})
	}
}
