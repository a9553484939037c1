//go:build acceptance

package acceptance

import (
	"context"
	"io"
	"net"
	"net/http"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// A simulated test must use these functions instead of those of packages net and http, which open real sockets.

// dialTCP connects from [cluster.ClientHost].
func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	if bubble != nil {
		return bubble.clientDialer(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// listenTCP listens at an address of [cluster.ClientHost].
func listenTCP(address string) (net.Listener, error) {
	if bubble != nil {
		return bubble.network.Sockets(cluster.ClientHost).Listen(address)
	}
	return net.Listen("tcp", address)
}

// getPage returns the body of an HTTP response, whatever its status.
func getPage(url string) (string, error) {
	_, page, err := getPageWithStatus(url)
	return page, err
}

func getPageWithStatus(url string) (code int, _ string, _ error) {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return dialTCP(ctx, address) }
	resp, err := (&http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}).Get(url)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(page), err
}
