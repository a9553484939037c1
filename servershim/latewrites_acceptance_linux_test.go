//go:build acceptance

package servershim

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/sockdiag"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// These tests need the kernel's socket diagnostics. Those select by port alone, so no other program may have the same one.

// A shim in a container of its own does not see the connections of etcd.
func TestPeersThatAreNotSeenAreAnError(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:"+testport.Free(t))
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	here := []sockdiag.Ports{{Local: uint16(lis.Addr().(*net.TCPAddr).Port)}}
	see := func(p peers) error {
		_, err := p.scan()
		return err
	}
	if err := see(peers{accepted: here}); err != nil {
		t.Errorf("alone: %v", err)
	}
	if err := see(peers{accepted: here, dialled: here}); !errors.Is(err, errNoPeers) {
		t.Errorf("%v, want %v", err, errNoPeers)
	}
	conn, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := see(peers{accepted: here, dialled: here}); err != nil {
		t.Error(err)
	}
}

// A host that can't send, having no route, holds data as it does here.
func TestConnectionWithUnsentDataWaits(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:"+testport.Free(t))
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	conn, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for chunk := make([]byte, 1<<20); err == nil; { // nobody reads
		conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		_, err = conn.Write(chunk)
	}
	there := []sockdiag.Ports{{Remote: uint16(lis.Addr().(*net.TCPAddr).Port)}}
	found, err := sockdiag.List(there...)
	if err != nil || len(found) != 1 || !found[0].Pending {
		t.Errorf("%+v, %v", found, err)
	}
	if err := sockdiag.CheckReset(); err != nil {
		t.Skipf("connections cannot be reset here: %v", err)
	}
	if n, err := (peers{accepted: there}).resetLost(found, 0); n != 1 || err != nil {
		t.Errorf("%d connections were reset, %v, want the one that waits", n, err)
	}
	conn.SetWriteDeadline(time.Now().Add(time.Second))
	if _, err := conn.Write([]byte("late")); !errors.Is(err, syscall.ECONNABORTED) {
		t.Errorf("it still holds what it had to send: %v", err)
	}
}
