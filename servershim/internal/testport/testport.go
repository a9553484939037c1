// Package testport is for tests, and gives them ports of loopback that stay free until they are used.
package testport

import (
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
)

// The ports lie below those that systems give to a listener on port 0, which any other test could get, and
// below those of package cluster. Each process starts in a block of its own.
const first, count, block = 10000, 2000, 100

var taken atomic.Int64

// Free returns a port on which nobody listens, and which no other test gets until this one has ended.
func Free(t testing.TB) string {
	for range count {
		port := strconv.Itoa(first + (os.Getpid()*block+int(taken.Add(1)))%count)
		if address := "127.0.0.1:" + port; reserve(t, address) && canListen(address) {
			return port
		}
	}
	t.Fatalf("no port from %d to %d is free", first, first+count-1)
	return ""
}

// reserve holds the UDP port of the same number as a lock, because the blocks of two processes can overlap.
func reserve(t testing.TB, address string) bool {
	lock, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	t.Cleanup(func() { lock.Close() })
	return true
}

func canListen(address string) bool {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	listener.Close()
	return true
}
