package dial

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"
)

func socketPair(t *testing.T) (ours, theirs net.Conn) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	ours, err = net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	theirs, err = lis.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ours.Close(); theirs.Close() })
	return ours, theirs
}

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

func TestSocketThatIsNeededIsNotReset(t *testing.T) {
	ours, theirs := socketPair(t)
	socket, _ := Observe(ours)
	socket.Needed = func() bool { return true }
	if socket.Reset() {
		t.Error("the socket was reset")
	}
	_, _ = theirs.Write([]byte{1})
	if _, err := ours.Read(make([]byte, 1)); err != nil {
		t.Error(err)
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
