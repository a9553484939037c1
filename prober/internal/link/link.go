// Package link is for the prober and discovery, and makes their gRPC channels to one address.
package link

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// Dialer makes a connection. Nil is a plain [net.Dialer].
type Dialer func(ctx context.Context, address string) (net.Conn, error)

// Dial connects to an address as gRPC spells it.
func (d Dialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	if d != nil {
		return d(ctx, address)
	}
	network, target := endpoint.Network(address)
	return new(net.Dialer).DialContext(ctx, network, target)
}

// Target says where a link leads, and how.
type Target struct {
	Address     string
	ServerName  string
	Credentials credentials.TransportCredentials // Nil is plain text.
	Dial        Dialer
}

// Link is a channel whose Close does not wait for a frozen member.
type Link struct {
	*grpc.ClientConn

	mu     sync.Mutex
	socket net.Conn // The newest.
	closed bool
}

// New returns a link, which dials with its first call. The address travels beside gRPC's target,
// whose syntax has no room for the zone of an IPv6 address.
func New(t Target, options ...grpc.DialOption) (*Link, error) {
	if t.Credentials == nil {
		t.Credentials = insecure.NewCredentials()
	}
	l := &Link{}
	addresses := manual.NewBuilderWithScheme("member")
	addresses.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: t.Address, ServerName: t.ServerName}}})
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		socket, err := t.Dial.Dial(endpoint.WithServerName(ctx, t.ServerName), address)
		if err != nil {
			return nil, err
		}
		return socket, l.Own(socket)
	}
	var err error
	l.ClientConn, err = grpc.NewClient("member:///"+url.PathEscape(cmp.Or(t.ServerName, t.Address)), append([]grpc.DialOption{
		grpc.WithResolvers(addresses), grpc.WithTransportCredentials(t.Credentials), grpc.WithContextDialer(dial), grpc.WithDisableServiceConfig(),
	}, options...)...)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Own has a socket closed with the link.
func (l *Link) Own(socket net.Conn) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.socket = socket
	if l.closed {
		socket.Close()
		return net.ErrClosed
	}
	return nil
}

// Close closes the socket first, because gRPC would wait 5 s for a frozen member to read the end of the connection.
func (l *Link) Close() {
	l.mu.Lock()
	socket := l.socket
	l.closed = true
	l.mu.Unlock()
	if socket != nil {
		socket.Close()
	}
	l.ClientConn.Close()
}
