package gateway

import (
	"fmt"
	"net"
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

// advertisedURLs splits AdvertiseClientURL. A client that follows the member list forgets its other endpoints, so it
// can fail over between gateways only if each of them advertises all.
func (c *GRPCConfig) advertisedURLs() []string {
	if c.AdvertiseClientURL == "" {
		return nil
	}
	urls := strings.Split(c.AdvertiseClientURL, ",")
	for i, url := range urls {
		urls[i] = strings.TrimSpace(url)
	}
	return urls
}

func (c *GRPCConfig) validateAdvertisedURLs() error {
	if c.AdvertiseClientURL == advertiseOwnAddress {
		return nil
	}
	for _, url := range c.advertisedURLs() {
		if err := c.validateAdvertisedURL(url); err != nil {
			return err
		}
	}
	return nil
}

func (c *GRPCConfig) validateAdvertisedURL(url string) error {
	e, err := endpoint.Parse(url)
	if err != nil {
		return fmt.Errorf("--advertise-client-url: %w", err)
	}
	host, _, _ := net.SplitHostPort(e.Address())
	if e.Scheme != c.scheme() || net.ParseIP(host).IsUnspecified() {
		return fmt.Errorf("--advertise-client-url %s: want %s://HOST:PORT, where clients reach this gateway", url, c.scheme())
	}
	return nil
}

// withAdvertisedURL returns the configuration with the URL of the listener in place of advertiseOwnAddress.
func (c *GRPCConfig) withAdvertisedURL(listener net.Addr) (*GRPCConfig, error) {
	if c == nil || c.AdvertiseClientURL != advertiseOwnAddress {
		return c, nil
	}
	if tcp, ok := listener.(*net.TCPAddr); !ok || tcp.IP.IsUnspecified() {
		return nil, fmt.Errorf("--advertise-client-url %s: the gateway listens on %v, which is no single IP address: want %s://HOST:PORT, where clients reach it",
			advertiseOwnAddress, listener, c.scheme())
	}
	resolved := *c
	resolved.AdvertiseClientURL = fmt.Sprintf("%s://%v", c.scheme(), listener)
	return &resolved, nil
}
