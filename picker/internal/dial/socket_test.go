package dial

import (
	"net"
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
