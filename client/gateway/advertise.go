package gateway

import (
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// advertiseOwnAddress is the value of AdvertiseClientURL that follows the gateway's socket and TLS settings, so that
// several gateways can share one environment file.
const advertiseOwnAddress = "auto"

// scheme returns the scheme with which clients reach the gateway.
func (c *GRPCConfig) scheme() endpoint.Scheme {
	if c.ServerTLS != nil {
		return endpoint.HTTPS
	}
	return endpoint.HTTP
}

// advertisedURLs returns the URLs of AdvertiseClientURL as clients get them. A client that follows the member list forgets
// its other endpoints, so it can fail over between gateways only if each of them advertises all.
func (c *GRPCConfig) advertisedURLs() (urls []string, err error) {
	if c.AdvertiseClientURL == "" {
		return nil, nil
	}
	for i, text := range strings.Split(c.AdvertiseClientURL, ",") {
		e, isUsable := parseAdvertisedURL(strings.TrimSpace(text))
		if !isUsable || e.Scheme != c.scheme() {
			// A malformed URL can have a password anywhere, so the error shows no part of it.
			return nil, fmt.Errorf("--advertise-client-url: URL %d is not usable: want %s://HOST:PORT, where clients reach this gateway, without quotes, a user or a path",
				i+1, c.scheme())
		}
		urls = append(urls, e.String())
	}
	return urls, nil
}

// parseAdvertisedURL is stricter than [endpoint.Parse], whose default port is a member's and not the gateway's. Like etcd,
// it takes only a scheme, a host and a port.
func parseAdvertisedURL(text string) (e endpoint.Endpoint, isUsable bool) {
	u, err := url.Parse(text)
	if err != nil || u.Port() == "" || u.User != nil || u.RequestURI() != "/" {
		return endpoint.Endpoint{}, false
	}
	e, err = endpoint.Parse(text)
	return e, err == nil && !net.ParseIP(e.Host).IsUnspecified()
}

func (c *GRPCConfig) validateAdvertisedURLs() error {
	if c.AdvertiseClientURL == advertiseOwnAddress {
		return nil
	}
	_, err := c.advertisedURLs()
	return err
}

// withAdvertisedURL returns the configuration with the URL of the listener in place of advertiseOwnAddress.
func (c *GRPCConfig) withAdvertisedURL(listener net.Addr) (*GRPCConfig, error) {
	if c.AdvertiseClientURL != advertiseOwnAddress {
		return c, nil
	}
	if tcp, ok := listener.(*net.TCPAddr); !ok || tcp.IP.IsUnspecified() {
		return nil, fmt.Errorf("--advertise-client-url %s: the gateway listens on %v, which is no single IP address: want %s://HOST:PORT, where clients reach it",
			advertiseOwnAddress, listener, c.scheme())
	}
	resolved := *c
	resolved.AdvertiseClientURL = (&url.URL{Scheme: string(c.scheme()), Host: listener.String()}).String()
	return &resolved, nil
}
