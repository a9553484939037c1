package gateway

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/testdns"
)

func TestSlowLookupDoesNotCountAgainstTheDialTimeout(t *testing.T) {
	const timeout = 300 * time.Millisecond
	testdns.Use(t, sync.OnceValue(func() []string { time.Sleep(2 * timeout); return nil }))
	_, port, _ := net.SplitHostPort(listenOnLoopback(t).Addr().String())
	conn, err := newGateway(Config{DialTimeout: timeout}, listenOnLoopback(t)).dialWithTimeout(t.Context(), "a.test:"+port)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestNameOfTheGatewayItselfIsNotDialled(t *testing.T) {
	testdns.Use(t, func() []string { return nil })
	g := newGateway(Config{}, listenOnLoopback(t))
	_, port, _ := net.SplitHostPort(g.listener.Addr().String())
	if _, err := g.dial(t.Context(), "a.test:"+port); err == nil || !strings.Contains(err.Error(), "is this gateway itself") {
		t.Errorf("got %v, want a refusal", err)
	}
}
