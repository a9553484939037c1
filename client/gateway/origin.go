package gateway

// A browser sends the requests of any web page to loopback and to the local network. etcd's TLS keeps those out, so a gateway
// that drops TLS or lends a certificate has to do that itself.
//
// A page sends its origin with every request whose response it can read, except in a GET to its own host name. The owner of
// that name can point it at the gateway after the page has loaded, which is called DNS rebinding.

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

var (
	errForeignOrigin = errors.New("quorumwise: the gateway refuses a request with a foreign Origin, because a web page would get past " +
		"etcd's TLS or act with the lent certificate: send no Origin")
	errRebindableHost = errors.New("quorumwise: the gateway refuses this host name, because a web page could get past etcd's TLS " +
		"by pointing its own name at loopback: dial localhost or an IP address, or give the gateway --cert-file")
)

// pageGuard refuses the requests that may come from a web page. The zero value refuses none.
type pageGuard struct {
	checksOrigin bool
	// checksHost is set only for plain text on loopback. With TLS, the browser compares its name with the certificate. Beyond
	// loopback, programs dial names that the gateway cannot know, such as those of Services.
	checksHost bool
}

func newPageGuard(c Config, listener net.Addr) pageGuard {
	tcp, isTCP := listener.(*net.TCPAddr)
	return pageGuard{
		checksOrigin: c.dropsTLS() || c.GRPC.LendCertificate,
		checksHost:   c.dropsTLS() && isTCP && tcp.IP.IsLoopback(),
	}
}

func (g pageGuard) check(r *http.Request) error {
	if g.checksOrigin && hasForeignOrigin(r) {
		return errForeignOrigin
	}
	if g.checksHost && mayBeRebound(r) {
		return errRebindableHost
	}
	return nil
}

// hasForeignOrigin reports whether a request names an origin that may be a web page's.
//
// Some programs, such as Python's websocket-client, send the URL that they dial as their origin. So does a page after DNS
// rebinding, but that needs a name, and a page cannot open a WebSocket without the browser's User-Agent.
func hasForeignOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" {
		return false
	}
	if origin != "http://"+r.Host && origin != "https://"+r.Host {
		return true
	}
	isProgram := isWebSocket(r) && r.UserAgent() == ""
	return !isProgram && !isFixedHost(hostOf(r))
}

// mayBeRebound reports whether a request is one that a page sends without an origin, to a name of the public DNS.
func mayBeRebound(r *http.Request) bool {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !isRead || r.Header.Get("Origin") != "" {
		return false
	}
	host := hostOf(r)
	return strings.Contains(host, ".") && !isFixedHost(host)
}

// isFixedHost reports whether a host is an IP address or localhost, which no DNS server can redirect.
func isFixedHost(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil || endpoint.Endpoint{Host: host}.IsLocal()
}

func hostOf(r *http.Request) string { return (&url.URL{Host: r.Host}).Hostname() }
