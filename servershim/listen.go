package servershim

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
)

// listenAddress is one entry of [Config.Listen].
type listenAddress struct {
	host, port string
	required   bool // The shim does not start without it.
	plainText  bool // It is served without TLS, even if the shim has a certificate.
}

func parseListen(list string) ([]listenAddress, error) {
	var addresses []listenAddress
	for i, entry := range strings.Split(list, ",") {
		a := listenAddress{required: i == 0}
		if !a.required {
			entry, a.plainText = strings.CutPrefix(strings.TrimSpace(entry), "http://")
		}
		var err error
		if list != "" { // As for net.Listen, an empty address means any free port.
			a.host, a.port, err = net.SplitHostPort(entry)
		}
		if err == nil {
			_, err = net.LookupPort("tcp", a.port)
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", entry, err)
		}
		addresses = append(addresses, a)
	}
	return addresses, nil
}

func (a listenAddress) String() string { return net.JoinHostPort(a.host, a.port) }

func (a listenAddress) isWildcard() bool { return a.host == "" }

// covers reports whether a listener on a serves the clients of other too.
func (a listenAddress) covers(other listenAddress) bool {
	return a.isWildcard() && a.port == other.port && a.plainText == other.plainText
}

// listener is an open address.
type listener struct {
	net.Listener
	address listenAddress
}

// listeners begins with the one that serves the required address.
type listeners []listener

// listen opens the addresses of [Config.Listen]. A further address may be taken, as 127.0.0.1 is
// by the shim of another member on this host, and the other clients still need their shim.
func listen(list string, log *slog.Logger) (open listeners, err error) {
	addresses, err := parseListen(list)
	if err != nil {
		return nil, err
	}
	for _, address := range widestFirst(addresses) {
		if slices.ContainsFunc(open, func(l listener) bool { return l.address.covers(address) }) {
			continue
		}
		switch lis, err := netListen("tcp", address.String()); {
		case err == nil:
			open = append(open, listener{lis, address})
		case address.required:
			return nil, err
		default:
			log.Warn("cannot listen on a further address, so clients that connect there are not told of a drain",
				"address", address.String(), "error", err, "remedy", "free the address and restart the shim, or omit it from --listen")
		}
	}
	return open, nil
}

// widestFirst moves a wildcard that covers the required address before it, because Linux refuses
// the wildcard once one address has the port.
func widestFirst(addresses []listenAddress) []listenAddress {
	i := slices.IndexFunc(addresses, func(a listenAddress) bool { return a.covers(addresses[0]) })
	if i < 0 {
		return addresses
	}
	return slices.Concat(addresses[i:i+1], addresses[:i], addresses[i+1:])
}

func (open listeners) close() {
	for _, lis := range open {
		lis.Close()
	}
}
