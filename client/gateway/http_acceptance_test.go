//go:build acceptance

package gateway

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
)

// This test depends on how the kernel closes a TCP connection.

// A client that reads to the end must not get a reset for the bytes that the server has not read.
func TestLargeHeaderOfHTTP1GetsItsStatus(t *testing.T) {
	g := startMixedGateway(t, Config{MaxConnections: 10, GRPC: &GRPCConfig{}}, loopbackListener{listenOnLoopback(t)}).withHTTP1Client()
	response, err := g.get("/health", http.Header{"Large": {strings.Repeat("x", 4*forward.MaxHeaderBytes)}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("got %s, %v", response.Status, err)
	}
}

type loopbackListener struct{ net.Listener }

func (l loopbackListener) DialContext(ctx context.Context) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
}
