//go:build acceptance

package relay

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/testdns"
	"github.com/quorumwise/quorumwise/picker"
)

// This test needs real time, because only a real dialer reports its name lookups.

func TestSlowLookupDoesNotCountAgainstTheDialTimeout(t *testing.T) {
	const timeout = 300 * time.Millisecond
	testdns.Use(t, sync.OnceValue(func() []string { time.Sleep(2 * timeout); return nil }))
	member, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	_, port, _ := net.SplitHostPort(member.Addr().String())
	conn, err := New(Config{DialTimeout: timeout, Dial: picker.Dial}).dialWithTimeout(t.Context(), "a.test:"+port)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
