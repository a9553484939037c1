package route

import (
	"errors"
	"net"
	"syscall"
	"testing"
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

// The unsent bytes of a connection may contain writes.
func TestDisconnectResetsTheConnection(t *testing.T) {
	ours, theirs := socketPair(t)
	m := &Conn{}
	m.Dialed(ours)
	m.disconnect(errClosed)
	if _, err := theirs.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the other end reads %v, want a reset", err)
	}
}
