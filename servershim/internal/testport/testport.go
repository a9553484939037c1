// Package testport gives tests ports of loopback that stay free until they are used.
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

// Free returns a port on which nobody listens.
func Free(t testing.TB) string {
	for range count {
		port := strconv.Itoa(first + (os.Getpid()*block+int(taken.Add(1)))%count)
		if listener, err := net.Listen("tcp", "127.0.0.1:"+port); err == nil {
			listener.Close()
			return port
		}
	}
	t.Fatalf("no port from %d to %d is free", first, first+count-1)
	return ""
}
