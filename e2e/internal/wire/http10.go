package wire

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"

	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// http10Transport sends each request on a connection of its own, as nginx does to its upstreams by default. The request
// must state its length, and its context must end, which closes the connection.
type http10Transport struct {
	config *tls.Config // It is nil for plain text.
	dial   virtual.Dial
}

// RoundTrip implements http.RoundTripper.
func (t http10Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	raw, err := t.dial(r.Context(), r.URL.Host)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(r.Context(), func() { raw.Close() })
	conn := raw
	if t.config != nil {
		config := t.config.Clone()
		config.ServerName = r.URL.Hostname()
		conn = tls.Client(raw, config)
	}
	var text bytes.Buffer
	fmt.Fprintf(&text, "%s %s HTTP/1.0\r\nHost: %s\r\nContent-Length: %d\r\n", r.Method, r.URL.Path, r.URL.Host, r.ContentLength)
	_ = r.Header.Write(&text) // Writing to memory does not fail.
	text.WriteString("\r\n")
	if _, err := text.ReadFrom(r.Body); err != nil {
		return nil, err
	}
	if _, err := text.WriteTo(conn); err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(conn), r)
}
