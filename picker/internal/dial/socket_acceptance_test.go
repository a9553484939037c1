//go:build acceptance

package dial

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"
)

// These tests depend on the kernel's TCP, and on its clock.

func TestReceivedBytesAreObserved(t *testing.T) {
	const silence = 60 * time.Millisecond
	for _, wrapped := range []bool{false, true} {
		ours, theirs := socketPair(t)
		if wrapped {
			ours = struct{ net.Conn }{ours}
		}
		socket, conn := Observe(ours)
		time.Sleep(silence)
		if got := time.Since(socket.LastReceived()); got < silence/2 {
			t.Errorf("wrapped %v: silent for %v, want %v", wrapped, got, silence)
		}
		sent := time.Now()
		if _, err := theirs.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		if early := sent.Sub(socket.LastReceived()); early > silence/2 {
			t.Errorf("wrapped %v: the last byte arrived %v before it was sent", wrapped, early)
		}
	}
}

// The unsent bytes of a connection may contain writes.
func TestResetDiscardsUnsentBytes(t *testing.T) {
	ours, theirs := socketPair(t)
	socket, _ := Observe(ours)
	socket.Reset()
	if _, err := theirs.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the other end reads %v, want a reset", err)
	}
}
