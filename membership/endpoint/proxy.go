package endpoint

import (
	"cmp"
	"context"
	"net/netip"
	"net/url"
	"os"

	"golang.org/x/net/http/httpproxy"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/resolver"
)

// Proxy returns the proxy that HTTPS_PROXY and NO_PROXY give to an address, or nil if it is to be dialed directly. It takes
// the arguments of a gRPC dialer.
//
// The official client dials a name, and so applies NO_PROXY to that name. Discovery dials the IP addresses behind it instead.
// So those have no proxy if their name has none, see [WithServerName].
func Proxy(ctx context.Context, address string) *url.URL {
	if network, _ := Network(address); network != "tcp" {
		return nil
	}
	_, notIP := netip.ParseAddrPort(address)
	if name := serverNameOf(ctx); notIP == nil && name != "" && isExempt(name) {
		return nil
	}
	if isExempt(address) {
		return nil
	}
	return proxyOf(address)
}

// isExempt also tries a name without its final dot, which the target of an SRV record has and NO_PROXY usually lacks.
func isExempt(hostPort string) bool {
	return proxyOf(hostPort) == nil || proxyOf(WithoutFinalDot(hostPort)) == nil
}

// proxyOf reads the environment as net/http does for gRPC. The defaults of httpproxy would prefer the names in lower case.
// An invalid HTTPS_PROXY counts as none, as it does there.
func proxyOf(hostPort string) *url.URL {
	settings := httpproxy.Config{
		HTTPSProxy: cmp.Or(os.Getenv("HTTPS_PROXY"), os.Getenv("https_proxy")),
		NoProxy:    cmp.Or(os.Getenv("NO_PROXY"), os.Getenv("no_proxy")),
	}
	proxy, _ := settings.ProxyFunc()(&url.URL{Scheme: "https", Host: hostPort})
	return proxy
}

// serverNameKey is the key of the server name, both in a context and among the attributes of an address.
type serverNameKey struct{}

// WithServerName returns the context for dialing an address that stands for a host:port, which may be empty.
func WithServerName(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, serverNameKey{}, name)
}

// ShowingServerName is like [WithServerName] for an address that gRPC dials, which passes only its attributes to the dialer.
func ShowingServerName(address resolver.Address) resolver.Address {
	address.Attributes = address.Attributes.WithValue(serverNameKey{}, address.ServerName)
	return address
}

func serverNameOf(ctx context.Context) string {
	inContext, _ := ctx.Value(serverNameKey{}).(string)
	inAttributes, _ := credentials.ClientHandshakeInfoFromContext(ctx).Attributes.Value(serverNameKey{}).(string)
	return cmp.Or(inContext, inAttributes)
}
