//go:build acceptance

package sockdiag

import (
	"net"
	"testing"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// This test needs the kernel's socket diagnostics, which a sandbox may lack.

func TestConnectionsAreFoundByPort(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1"} {
		// Another program could have a port that the system picks, on another address.
		address := net.JoinHostPort(host, testport.Free(t))
		lis, err := net.Listen("tcp", address)
		if err != nil {
			t.Log(err)
			continue
		}
		defer lis.Close()
		conn, err := net.Dial("tcp", lis.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		port := uint16(lis.Addr().(*net.TCPAddr).Port)
		for _, p := range []Ports{{Local: port}, {Remote: port}} {
			found, err := List(p)
			if err != nil || len(found) != 1 || found[0].Host.String() != lis.Addr().(*net.TCPAddr).IP.String() {
				t.Errorf("%s, %+v: %v, %v", address, p, found, err)
			}
		}
	}
}
