//go:build acceptance

package sockowner

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// These tests need the kernel's socket diagnostics, which a sandbox may lack.

const nobody UID = 65534

// connection is a client's socket, with the addresses that its server sees.
type connection struct {
	client      *os.File
	owner       UID
	local, peer netip.AddrPort
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t *testing.T, host string) *net.TCPListener {
	lis, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(host)})
	if err != nil {
		t.Skipf("this system lacks the address: %v", err)
	}
	t.Cleanup(func() { lis.Close() })
	return lis
}

// newSocket gives the socket to nobody if it can, so that its owner differs from that of the server's end.
func newSocket(t *testing.T, family int) (fd int, owner UID) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	owner = UID(os.Geteuid())
	if owner == Root {
		owner = nobody
		must(t, unix.Setfsuid(int(nobody)))
		defer unix.Setfsuid(int(Root))
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	return fd, owner
}

// connect makes the system calls itself, because package net would dial a mapped address as IPv4.
func connect(t *testing.T, lis *net.TCPListener, to netip.Addr) connection {
	port := lis.Addr().(*net.TCPAddr).Port
	family, target := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: to.As16(), Port: port})
	if to.Is4() {
		family, target = unix.AF_INET, &unix.SockaddrInet4{Addr: to.As4(), Port: port}
	}
	fd, owner := newSocket(t, family)
	client := os.NewFile(uintptr(fd), "client")
	t.Cleanup(func() { client.Close() })
	must(t, unix.Connect(fd, target))
	server, err := lis.Accept()
	must(t, err)
	t.Cleanup(func() { server.Close() })
	return connection{client, owner, server.LocalAddr().(*net.TCPAddr).AddrPort(), server.RemoteAddr().(*net.TCPAddr).AddrPort()}
}

func TestOwnerIsFoundInEachAddressFamily(t *testing.T) {
	for dialed, host := range map[string]string{"127.0.0.1": "127.0.0.1", "127.0.0.2": "127.0.0.2", "::1": "::1", "::ffff:127.0.0.1": "127.0.0.1"} {
		t.Run(dialed, func(t *testing.T) {
			c := connect(t, listen(t, host), netip.MustParseAddr(dialed))
			// A server on a dual-stack socket sees IPv4 addresses as mapped ones.
			mapped := func(a netip.AddrPort) netip.AddrPort {
				return netip.AddrPortFrom(netip.AddrFrom16(a.Addr().As16()), a.Port())
			}
			for local, peer := range map[netip.AddrPort]netip.AddrPort{c.local: c.peer, mapped(c.local): mapped(c.peer)} {
				if owner, err := OfPeer(local, peer); err != nil || owner != c.owner {
					t.Errorf("%v to %v: user %d, %v; want %d", peer, local, owner, err, c.owner)
				}
			}
		})
	}
}

func TestOnlyAnOpenConnectionHasAnOwner(t *testing.T) {
	lis := listen(t, "127.0.0.1")
	c := connect(t, lis, netip.MustParseAddr("127.0.0.1"))
	must(t, c.client.Close())
	for name, peer := range map[string]netip.AddrPort{
		"a closed socket":        c.peer,
		"the port of a listener": listen(t, "127.0.0.1").Addr().(*net.TCPAddr).AddrPort(),
		"no socket":              netip.MustParseAddrPort("127.0.0.1:0"),
	} {
		if owner, err := OfPeer(c.local, peer); !errors.Is(err, errNotOpen) {
			t.Errorf("%s: user %d, %v", name, owner, err)
		}
	}
}
