package healthsvc

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"google.golang.org/grpc/peer"

	"github.com/quorumwise/quorumwise/healthsvc/internal/sockowner"
)

// origin says where a client's connection comes from.
type origin struct {
	local bool   // It matches the rule "local" of [DrainPolicy].
	name  string // It describes the client in a refusal.
}

// originOf counts as local only the users who could also drain the member with SIGTERM. Any other user of the host may
// have no permission in etcd at all.
func originOf(p *peer.Peer) origin {
	from, to := addrPort(p.Addr), addrPort(p.LocalAddr)
	if !from.IsValid() {
		// gRPC does not give a handler the connection, and the address of a Unix socket does not identify its client.
		return origin{name: "a client that does not use TCP"}
	}
	if !from.Addr().IsLoopback() && from.Addr() != to.Addr() {
		return origin{name: "a client on another host"}
	}
	if runtime.GOOS != "linux" {
		return origin{local: true, name: "a client on the shim's host"}
	}
	user, err := ownerOfPeer(to, from)
	if err != nil {
		return origin{name: fmt.Sprintf("an unknown user (%v)", err)}
	}
	return origin{
		local: user == sockowner.Root || user == sockowner.UID(os.Geteuid()),
		name:  fmt.Sprintf("user %d", user),
	}
}

// addrPort returns the zero value unless a is a TCP address. The client of a Unix socket can give itself any name.
func addrPort(a net.Addr) netip.AddrPort {
	if a == nil || a.Network() != "tcp" {
		return netip.AddrPort{}
	}
	at, _ := netip.ParseAddrPort(a.String())
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}
