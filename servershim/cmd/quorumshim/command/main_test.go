package command

import (
	"context"
	"net"
	"testing"
)

// TestMain leaves the tests only the names in the hosts file. A test must not replace the resolver
// itself, because gRPC's dial goroutines read it even after their channel has been closed.
func TestMain(m *testing.M) {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, net.ErrClosed
	}}
	m.Run()
}
