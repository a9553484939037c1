package dial

import (
	"io"
	"net"
	"testing"
)

func TestOnlyALargeResponseIsBulk(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for _, hidesKernel := range []bool{false, true} {
		near, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer near.Close()
		far, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer far.Close()
		if hidesKernel {
			near = struct{ net.Conn }{near}
		}
		socket, conn := Observe(near)
		isBulk := func(bytes int) bool {
			_, _ = far.Write(make([]byte, bytes))
			_, _ = io.ReadFull(conn, make([]byte, bytes))
			return !socket.SampleBulk().IsZero()
		}
		for range 20 {
			if isBulk(100) {
				t.Fatalf("kernel hidden: %t: a trickle is bulk", hidesKernel)
			}
		}
		if !isBulk(536) {
			t.Errorf("kernel hidden: %t: a full segment is not bulk", hidesKernel)
		}
	}
}
