package dial

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// maxProxyResponse limits the size of a proxy's response header, in bytes.
const maxProxyResponse = 16 << 10

// proxy is an HTTP proxy. As gRPC does, we speak plain HTTP to it and assume port 443 by default.
type proxy struct {
	address string
	user    *url.Userinfo
}

// proxyFor returns nil if the address has no proxy.
func proxyFor(ctx context.Context, address string) *proxy {
	u := endpoint.Proxy(ctx, address)
	if u == nil {
		return nil
	}
	return &proxy{address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")), user: u.User}
}

// connect returns a tunnel to the address.
func (p *proxy) connect(ctx context.Context, address string) (net.Conn, error) {
	conn, err := direct(ctx, p.address)
	if err != nil {
		return nil, fmt.Errorf("HTTPS_PROXY: %w", err)
	}
	keep := context.AfterFunc(ctx, func() { conn.Close() })
	err = p.requestTunnel(conn, address)
	if !keep() {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("HTTPS_PROXY %s did not connect to %s (check the proxy, or list the host in NO_PROXY): %w", p.address, address, err)
	}
	return conn, nil
}

func (p *proxy) requestTunnel(conn net.Conn, address string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Host: address}, Header: http.Header{}}
	if p.user != nil {
		password, _ := p.user.Password()
		request.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(p.user.Username()+":"+password)))
	}
	if err := request.Write(conn); err != nil {
		return err
	}
	// The body of the response is the tunnel, so it is neither read nor closed here.
	response, err := http.ReadResponse(bufio.NewReader(byteReader{io.LimitReader(conn, maxProxyResponse)}), request)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %q", response.Status)
	}
	return nil
}

// byteReader reads one byte at a time. The member's first bytes thus stay in the socket, and the
// connection needs no wrapper that would hide its socket options.
type byteReader struct{ io.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(1, len(p))]) }
