//go:build acceptance

package relay

import (
	"context"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorumwise/quorumwise/prober"
)

func TestConnectionToAMemberHasARetransmissionTimeout(t *testing.T) {
	member, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	r := New(Config{})
	r.view.Members = []prober.Member{{Endpoint: member.Addr().String()}}
	r.config.Dial = func(_ context.Context, address string) (net.Conn, error) { return net.Dial("tcp", address) }
	c, err := r.tryEachMember(t.Context(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.member.Close()
	socket, err := c.member.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	milliseconds, err := unix.GetsockoptInt(int(socket.Fd()), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
	if got := time.Duration(milliseconds) * time.Millisecond; err != nil || got != deadAfter {
		t.Errorf("TCP_USER_TIMEOUT is %v (%v), want %v", got, err, deadAfter)
	}
}
