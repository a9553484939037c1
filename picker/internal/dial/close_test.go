package dial

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// closeCounter hides the kernel's state of its connection, and counts how often that is closed.
type closeCounter struct {
	net.Conn
	closes atomic.Int32
}

func (c *closeCounter) Close() error {
	c.closes.Add(1)
	return c.Conn.Close()
}

func TestWrappedSocketIsAbortedOnlyIfItIsNotClosedInTime(t *testing.T) {
	for _, isClosedInTime := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			ours, _ := net.Pipe()
			counter := &closeCounter{Conn: ours}
			socket, conn := Observe(counter)
			socket.AbortUnlessClosedWithin(time.Second)
			if isClosedInTime {
				_ = conn.Close()
			}
			time.Sleep(2 * time.Second)
			if closes := counter.closes.Load(); closes != 1 {
				t.Errorf("closed in time: %t; it was closed %d times, want once", isClosedInTime, closes)
			}
		})
	}
}

// throttledConn stands for a dialer's own type, whose Write can block although the kernel has room.
type throttledConn struct{ *net.TCPConn }

func TestTCPSocketIsAbortedOnlyIfAWriteCanBlock(t *testing.T) {
	for name, tt := range map[string]struct{ isFull, isThrottled, hasAbandonedWrite, staysOpen bool }{
		"that is idle":             {staysOpen: true},
		"with a full buffer":       {isFull: true},
		"of the dialer's own type": {isThrottled: true},
		"after an abandoned write": {hasAbandonedWrite: true},
	} {
		ours, _ := socketPair(t)
		if _, ok := readTCPState(ours); !ok {
			t.Skip("this kernel does not show the state of a socket")
		}
		for writes := 0; tt.isFull && writes < 200 && !hasLastingBacklog(ours); writes++ {
			_ = ours.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
			_, _ = ours.Write(make([]byte, 1<<20))
		}
		if tt.isThrottled {
			ours = throttledConn{ours.(*net.TCPConn)}
		}
		synctest.Test(t, func(t *testing.T) {
			socket, _ := Observe(ours)
			if tt.hasAbandonedWrite {
				socket.AbandonWrite()
			}
			socket.AbortUnlessClosedWithin(time.Second)
			time.Sleep(2 * time.Second)
		})
		if _, open := readTCPState(ours); open != tt.staysOpen {
			t.Errorf("a socket %s is open: %t, want %t", name, open, tt.staysOpen)
		}
	}
}

// hasLastingBacklog reports whether the peer's buffer is full, so that TCP has had to probe its window.
func hasLastingBacklog(conn net.Conn) bool {
	state, _ := readTCPState(conn)
	return state.backoffs > 0 && state.written-state.acked > harmlessBacklog
}
