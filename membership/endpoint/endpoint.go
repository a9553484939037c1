// Package endpoint is for tools that have to read the addresses of etcd members and shims as quorumwise does. The
// client, the gateway, the shim and the command line all parse them here. Most programs need only package
// [github.com/quorumwise/quorumwise/client].
//
// Call [Parse] or [ParseList] on a user's input, and pass [Endpoint.Target] to grpc.NewClient or [Endpoint.String] to
// clientv3.
//
// [ConnectParams] is the reconnection backoff that those components share.
//
// This package is a building block without a promise of compatibility.
package endpoint

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// The default ports.
const (
	// ClientPort is the port on which etcd serves clients.
	ClientPort = "2379"
	// ShimPort is the port on which a shim listens, on the host of its member.
	ShimPort = "2378"
)

// maxLength is far above the longest host name or socket path.
const maxLength = 1024

// Scheme is the part of an endpoint before "://". It is empty for a bare host:port.
type Scheme string

// The schemes that etcd accepts.
const (
	HTTP  Scheme = "http"
	HTTPS Scheme = "https"
	Unix  Scheme = "unix"
	Unixs Scheme = "unixs"
)

// tcp says nothing about TLS, so it is read as no scheme.
const tcp Scheme = "tcp"

// Endpoint is either a host and a port, or the path of a Unix socket.
type Endpoint struct {
	// Scheme is the URL scheme. It is empty if the endpoint was given without one, or with tcp://.
	Scheme Scheme
	// Host is a host name or an IP address, without brackets. It is empty for a Unix socket.
	Host string
	// Port is the port number in decimal. It is empty for a Unix socket.
	Port string
	// Path is the path of a Unix socket. It is empty for other endpoints.
	Path string
}

// Parse reads one endpoint: a URL, host:port, or a host, which gets [ClientPort]. It ignores
// surrounding white space and commas, and the path of an HTTP URL.
func Parse(text string) (Endpoint, error) { return parseOne(text, ClientPort) }

// ParseShim is like [Parse], but the default port is [ShimPort].
func ParseShim(text string) (Endpoint, error) { return parseOne(text, ShimPort) }

func parseOne(text, defaultPort string) (Endpoint, error) {
	list, err := parseList([]string{text}, defaultPort)
	switch {
	case err != nil:
		return Endpoint{}, err
	case len(list) == 0:
		return Endpoint{}, fmt.Errorf("the endpoint is empty: want one host and port, such as http://127.0.0.1:%s", defaultPort)
	case len(list) > 1:
		return Endpoint{}, fmt.Errorf("%d endpoints are listed, starting with %s,%s: want one host and port", len(list), list[0], list[1])
	}
	return list[0], nil
}

// parseEntry reads one entry of a list, from which separators have been removed.
func parseEntry(entry, defaultPort string) (Endpoint, error) {
	if len(entry) > maxLength {
		return Endpoint{}, fmt.Errorf("it is longer than %d bytes", maxLength)
	}
	if socket, ok := cutSocket(entry); ok {
		if socket.Path == "" {
			return Endpoint{}, errors.New("the socket path is missing")
		}
		return socket, nil
	}
	var e Endpoint
	authority := strings.TrimRight(entry, "/")
	if scheme, rest, ok := strings.Cut(entry, "://"); ok {
		switch scheme := Scheme(strings.ToLower(scheme)); scheme {
		case HTTP, HTTPS:
			e.Scheme = scheme
		case tcp:
		default:
			return Endpoint{}, errors.New("the scheme is not http, https, unix or unixs")
		}
		_, path, _ := strings.Cut(rest, "/")
		if strings.Contains(path, "@") {
			// What looks like the host and port is then part of a user and a password.
			return Endpoint{}, errors.New("a password seems to contain a slash: remove the user and the password from the URL")
		}
		if strings.ContainsAny(path, ":;") {
			return Endpoint{}, errors.New("another endpoint seems to follow without a comma")
		}
		authority, _, _ = strings.Cut(rest, "/")
		authority = strings.Replace(authority, "%25", "%", 1) // A URL escapes the sign before an IPv6 zone.
	}
	var err error
	e.Host, e.Port, err = splitAuthority(authority, defaultPort)
	return e, err
}

// cutSocket recognizes unix:PATH and unix://PATH, and the same with unixs.
func cutSocket(text string) (Endpoint, bool) {
	before, path, found := strings.Cut(text, ":")
	scheme := Scheme(before)
	if !found || (scheme != Unix && scheme != Unixs) {
		return Endpoint{}, false
	}
	return Endpoint{Scheme: scheme, Path: strings.TrimPrefix(path, "//")}, true
}

func splitAuthority(authority, defaultPort string) (host, port string, err error) {
	host, port, err = net.SplitHostPort(authority)
	if err != nil {
		host, port = authority, defaultPort
		if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
			host = host[1 : len(host)-1]
		}
	}
	if !isHost(host) {
		return "", "", errors.New("the host is not a name or an IP address")
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 {
		return "", "", errors.New("the port is not a number from 1 to 65535")
	}
	return host, strconv.FormatUint(number, 10), nil
}

func isHost(host string) bool {
	const nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
	if ip, err := netip.ParseAddr(host); err == nil {
		return strings.Trim(ip.Zone(), nameCharacters) == ""
	}
	if Scheme(host) == Unix || Scheme(host) == Unixs {
		return false // With a port it would be read as a socket.
	}
	// Digits and dots alone are a lone port or a mistyped IPv4 address.
	return strings.Trim(host, nameCharacters) == "" && strings.Trim(host, "0123456789.") != ""
}

// IsSocket reports whether e is a Unix socket.
func (e Endpoint) IsSocket() bool { return e.Scheme == Unix || e.Scheme == Unixs }

// IsLocal reports whether e refers to the local host: a Unix socket, localhost, or a loopback or unspecified address.
// It makes no DNS lookup.
func (e Endpoint) IsLocal() bool {
	if ip, err := netip.ParseAddr(e.Host); err == nil {
		return ip.IsLoopback() || ip.IsUnspecified()
	}
	return e.IsSocket() || strings.EqualFold(strings.TrimSuffix(e.Host, "."), "localhost")
}

// UsesTLS reports whether e has the scheme https or unixs. If e has no scheme, it returns configured, by which the
// caller says whether it has TLS settings.
func (e Endpoint) UsesTLS(configured bool) bool {
	if e.Scheme == "" {
		return configured
	}
	return e.Scheme == HTTPS || e.Scheme == Unixs
}

// Address returns what a gRPC dialer is given for e: host:port, or "unix:" and a path.
func (e Endpoint) Address() string {
	switch {
	case !e.IsSocket():
		return net.JoinHostPort(e.Host, e.Port)
	case strings.HasPrefix(e.Path, "/"):
		return "unix://" + e.Path
	default:
		return "unix:" + e.Path
	}
}

// Target returns the target of e for grpc.NewClient.
func (e Endpoint) Target() string {
	if e.IsSocket() {
		return "unix:" + e.Path
	}
	return (&url.URL{Scheme: "dns", Path: "/" + e.Address()}).String()
}

// String returns e in a form that [Parse] and clientv3 accept.
func (e Endpoint) String() string {
	switch {
	case e.IsSocket():
		return string(e.Scheme) + "://" + e.Path
	case e.Scheme == "":
		return e.Address()
	default:
		return (&url.URL{Scheme: string(e.Scheme), Host: e.Address()}).String()
	}
}

// WithPort returns a copy of e with the given port. A Unix socket is returned unchanged.
func (e Endpoint) WithPort(port string) Endpoint {
	if !e.IsSocket() {
		e.Port = port
	}
	return e
}

// Key returns a normalized [Endpoint.Address] for comparing endpoints. It is the same for endpoints that differ only in
// the scheme, in the case or final dot of a name, or in the notation of an IP address.
func (e Endpoint) Key() string {
	if ip, err := netip.ParseAddr(e.Host); err == nil {
		e.Host = ip.Unmap().String()
	} else {
		e.Host = strings.ToLower(strings.TrimSuffix(e.Host, "."))
	}
	return e.Address()
}

// WithoutFinalDot returns a host:port without the final dot of its name, and any other address unchanged. Do not dial the
// result, because the dot keeps the resolver from trying its search domains.
func WithoutFinalDot(address string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !strings.HasSuffix(host, ".") {
		return address
	}
	return net.JoinHostPort(strings.TrimSuffix(host, "."), port)
}

// DialAddress returns the address that a gRPC dialer receives for an entry of clientv3.Config.Endpoints. Unlike
// [Parse], it neither validates the text nor adds a default port, because a custom dialer may accept any text.
func DialAddress(text string) string {
	if socket, ok := cutSocket(text); ok {
		if _, rest, _ := strings.Cut(text, ":"); !strings.HasPrefix(rest, "//") {
			return "unix:" + rest
		}
		return socket.Address()
	}
	if !strings.Contains(text, "://") {
		return text
	}
	if u, err := url.Parse(text); err == nil && (Scheme(u.Scheme) == HTTP || Scheme(u.Scheme) == HTTPS) {
		return u.Host
	}
	return text
}

// Network turns the address that a gRPC dialer is given into the arguments of [net.Dial].
func Network(address string) (network, target string) {
	if socket, ok := cutSocket(address); ok {
		return "unix", socket.Path
	}
	return "tcp", address
}
