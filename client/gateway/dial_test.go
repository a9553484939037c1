package gateway

import (
	"net"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/client/gateway/internal/testdns"
)

func TestNameOfTheGatewayItselfIsNotDialled(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "") // The name would be left to a proxy.
	t.Setenv("https_proxy", "")
	testdns.Use(t, func() []string { return nil })
	g := newGateway(Config{}, listenOnLoopback(t))
	_, port, _ := net.SplitHostPort(g.listener.Addr().String())
	if _, err := g.dial(t.Context(), "a.test:"+port); err == nil || !strings.Contains(err.Error(), "is this gateway itself") {
		t.Errorf("got %v, want a refusal", err)
	}
}
