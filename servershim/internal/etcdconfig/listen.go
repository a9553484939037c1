package etcdconfig

import (
	"net"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// Transports says how a shim may serve its clients.
type Transports struct{ TLS, PlainText bool }

// shimAddress is the shim port on one of the host's addresses.
type shimAddress struct {
	host string // It is empty for all addresses.
	tls  bool
}

// ShimListen returns the shim's --listen: its port on each address where etcd listens, beginning
// with the one for other hosts. Clients look for the shim on the address that they have for etcd,
// with the same TLS settings. leftOut holds the URLs whose clients cannot find it in this way.
// The list is empty if etcd listens only on Unix sockets. It has no interface on which etcd is not.
func (c Config) ShimListen(offered Transports) (list string, leftOut []endpoint.Endpoint, err error) {
	listeners, err := c.clientListeners()
	if err != nil {
		return "", nil, err
	}
	public := c.publicListener(listeners)
	if public.IsSocket() {
		return "", listeners, nil
	}
	addresses := []shimAddress{{host: shimAddressOf(public).host, tls: offered.TLS}}
	for _, listener := range tlsFirst(listeners) {
		switch wanted := shimAddressOf(listener); {
		case listener.IsSocket(), !offered.allows(wanted), slices.ContainsFunc(addresses, wanted.conflictsWith):
			leftOut = append(leftOut, listener)
		case !slices.ContainsFunc(addresses, wanted.isWithin):
			addresses = append(addresses, wanted)
		}
	}
	var entries []string
	for _, address := range addresses {
		entry := net.JoinHostPort(address.host, endpoint.ShimPort)
		if offered.TLS && !address.tls {
			entry = "http://" + entry
		}
		entries = append(entries, entry)
	}
	return strings.Join(entries, ","), leftOut, nil
}

// tlsFirst lets TLS have the shim port of an address on which etcd serves plain text too.
func tlsFirst(listeners []endpoint.Endpoint) []endpoint.Endpoint {
	plain := slices.DeleteFunc(slices.Clone(listeners), usesTLS)
	secure := slices.DeleteFunc(slices.Clone(listeners), func(e endpoint.Endpoint) bool { return !usesTLS(e) })
	return append(secure, plain...)
}

func shimAddressOf(listener endpoint.Endpoint) shimAddress {
	if isWildcard(listener) {
		listener.Host = ""
	}
	return shimAddress{host: listener.Host, tls: usesTLS(listener)}
}

func (t Transports) allows(a shimAddress) bool { return a.tls && t.TLS || !a.tls && t.PlainText }

// isWithin reports whether a listener on other receives the connections to a.
func (a shimAddress) isWithin(other shimAddress) bool {
	return other.host == "" || a.key() == other.key()
}

// conflictsWith reports whether one port would have to serve both TLS and plain text.
func (a shimAddress) conflictsWith(other shimAddress) bool {
	return a.tls != other.tls && (a.isWithin(other) || other.isWithin(a))
}

// key is equal for two ways to write one address. A listener on localhost binds 127.0.0.1.
func (a shimAddress) key() string {
	if strings.EqualFold(a.host, "localhost") {
		a.host = "127.0.0.1"
	}
	return endpoint.Endpoint{Host: a.host}.Key()
}
