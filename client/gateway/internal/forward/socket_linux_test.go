package forward

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"
)

// The bytes bypass the wrappers, as do those that wait in the kernel's buffer after their Write has returned.
func TestKernelTellsWhatAClientHasTaken(t *testing.T) {
	const size = 50_000
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	socket, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	go socket.Write(make([]byte, size))
	io.CopyN(io.Discard, client, size)
	tracked := &trackedConn{Conn: tls.Server(socket, &tls.Config{})}
	for deadline := time.Now().Add(10 * time.Second); tracked.Taken() < size; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the client has taken %d of %d bytes", tracked.Taken(), size)
		}
	}
}
