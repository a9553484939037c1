package wire

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// poolSize is the number of connections in a [PoolOfConnections].
const poolSize = 3

// message is a protobuf message. gRPC takes no narrower type.
type message = any

// Client makes calls to one address. It repeats nothing. Its errors have a gRPC status, also with JSON, and that is
// Unavailable if the connection has failed.
type Client struct {
	habits    Habits
	encoding  encoding
	url       string
	transport func() http.RoundTripper // It returns the one for the next request.

	open  context.Context // It ends with Close.
	close context.CancelFunc
}

var _ grpc.ClientConnInterface = (*Client)(nil)

// encoding is what differs between gRPC and JSON.
type encoding interface {
	// path returns the path of the URL for a gRPC method.
	path(method string) (string, error)
	// addHeaders adds the metadata and the deadline of a call.
	addHeaders(ctx context.Context, header http.Header)
	encode(message) ([]byte, error)
	// decoder returns a function that reads the next message of a response. At the end, it returns io.EOF or the status.
	decoder(response *http.Response, isStream bool) func(message) error
}

// New returns a client that connects with its first call, and has to be closed. It speaks plain text if config is nil.
func New(h Habits, address string, config *tls.Config, dial virtual.Dial) *Client {
	c := &Client{habits: h, encoding: grpcEncoding{h}, url: "http://" + address}
	c.open, c.close = context.WithCancel(context.Background())
	if h.API == JSON {
		c.encoding = jsonEncoding{h.JSON}
	}
	if config != nil {
		c.url = "https://" + address
	}
	c.transport = chooseTransports(h.Connections, func() http.RoundTripper { return c.newTransport(config, dial) })
	return c
}

// chooseTransports returns a function that gives each request its transport. Those of a pool take turns.
func chooseTransports(connections Connections, create func() http.RoundTripper) func() http.RoundTripper {
	if connections == ConnectionPerCall {
		// In one transport, a concurrent request can take the new HTTP/2 connection of another, which then fails.
		return create
	}
	pool := []http.RoundTripper{create()}
	for connections == PoolOfConnections && len(pool) < poolSize {
		pool = append(pool, create())
	}
	var requests atomic.Uint64
	return func() http.RoundTripper { return pool[requests.Add(1)%uint64(len(pool))] }
}

func (c *Client) newTransport(config *tls.Config, dial virtual.Dial) http.RoundTripper {
	h := c.habits
	if h.Version == HTTP10 {
		return http10Transport{config, dial}
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(h.Version == HTTP11 || h.OffersHTTP1)
	protocols.SetHTTP2(h.Version == HTTP2 && config != nil)
	protocols.SetUnencryptedHTTP2(h.Version == HTTP2 && config == nil)
	return &http.Transport{
		Protocols: protocols, TLSClientConfig: config.Clone(), DisableCompression: true, DisableKeepAlives: h.Connections == ConnectionPerCall,
		HTTP2: &http.HTTP2Config{SendPingTimeout: h.Ping, MaxReceiveBufferPerStream: h.Window, MaxReceiveBufferPerConnection: h.ConnWindow},
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return ownedConn{conn, context.AfterFunc(c.open, func() { conn.Close() })}, nil
		},
	}
}

// ownedConn is closed with its client at the latest. A transport itself closes only the connections that are idle.
type ownedConn struct {
	net.Conn
	disown func() bool
}

// Close implements net.Conn.
func (c ownedConn) Close() error {
	c.disown()
	return c.Conn.Close()
}

// Close ends all calls and connections.
func (c *Client) Close() error {
	c.close()
	return nil
}

// Invoke implements grpc.ClientConnInterface. Of the options, it knows grpc.Header and grpc.Trailer.
func (c *Client) Invoke(ctx context.Context, method string, request, response message, opts ...grpc.CallOption) error {
	s, err := c.newStream(ctx, &grpc.StreamDesc{}, method)
	if err != nil {
		return err
	}
	defer s.cancel()
	err = s.exchange(request, response)
	for _, option := range opts {
		switch option := option.(type) {
		case grpc.HeaderCallOption:
			*option.HeaderAddr, _ = s.Header()
		case grpc.TrailerCallOption:
			*option.TrailerAddr = s.Trailer()
		}
	}
	return err
}

// NewStream implements grpc.ClientConnInterface. The request begins with the first RecvMsg, Header or CloseSend, and
// unless [Habits.IsDuplex], it also ends there.
func (c *Client) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.newStream(ctx, desc, method)
}

// Get requests a page outside the API, such as /version. It returns the head as [grpc.Header] would.
func (c *Client) Get(ctx context.Context, path string) (head metadata.MD, body []byte, _ error) {
	response, err := c.roundTrip(ctx, http.MethodGet, path, http.NoBody, 0)
	if err != nil {
		return nil, nil, transportError(ctx, err)
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		return nil, nil, transportError(ctx, err)
	}
	return headOf(response), body, nil
}

// roundTrip takes a length of -1 for a body that does not state it.
func (c *Client) roundTrip(ctx context.Context, verb, path string, body io.ReadCloser, length int) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, verb, c.url+path, body)
	if err != nil {
		return nil, err
	}
	request.ContentLength = int64(length)
	for _, h := range c.habits.Headers {
		request.Header.Add(h.Name, h.Value)
	}
	if c.habits.SessionsRequireLeader && isOfSession(path) {
		request.Header.Set(requiresLeader.Name, requiresLeader.Value)
	}
	if request.UserAgent() == "" {
		request.Header.Set("User-Agent", "") // Otherwise net/http would add its own.
	}
	c.encoding.addHeaders(ctx, request.Header)
	return c.transport().RoundTrip(request)
}
