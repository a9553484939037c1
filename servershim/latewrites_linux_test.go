package servershim

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/sockdiag"
)

func TestLostPeers(t *testing.T) {
	at := func(host string, waits bool, silent time.Duration) sockdiag.Conn {
		return sockdiag.Conn{Host: netip.MustParseAddr(host), Pending: waits, Silent: silent}
	}
	got := lost([]sockdiag.Conn{
		at("10.0.0.1", true, 3*time.Second), // cut off
		at("10.0.0.1", false, time.Minute),
		at("10.0.0.2", true, 3*time.Second), // cut off a moment ago
		at("10.0.0.2", true, 2*time.Second),
		at("10.0.0.3", false, 3*time.Second), // has nothing to say
	}, 2500*time.Millisecond)
	if !slices.Equal(got, []netip.Addr{netip.MustParseAddr("10.0.0.1")}) {
		t.Error(got)
	}
}

func TestNextScanWaitsUntilAPeerCouldBeLost(t *testing.T) {
	at := func(host string, silent time.Duration) sockdiag.Conn {
		return sockdiag.Conn{Host: netip.MustParseAddr(host), Silent: silent}
	}
	accepted := []sockdiag.Conn{at("10.0.0.1", time.Minute), at("10.0.0.1", 0), at("10.0.0.2", 1500*time.Millisecond), at("10.0.0.2", time.Minute)}
	if got := timeUntilLost(accepted, 2*time.Second); got != 500*time.Millisecond {
		t.Errorf("%v, want the half second that is left to the second host", got)
	}
	if got := timeUntilLost(nil, 2*time.Second); got != 2*time.Second {
		t.Errorf("%v without connections, want the whole limit", got)
	}
}

// A shim in a container of its own does not see the connections of etcd.
func TestPeersThatAreNotSeenAreAnError(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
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
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	conn, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	for err == nil { // nobody reads
		_, err = conn.Write(make([]byte, 1<<20))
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
