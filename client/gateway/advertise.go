package gateway

import (
	"fmt"
	"net"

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

func (c *GRPCConfig) validateAdvertisedURL() error {
	if c.AdvertiseClientURL == "" || c.AdvertiseClientURL == advertiseOwnAddress {
		return nil
	}
	e, err := endpoint.Parse(c.AdvertiseClientURL)
	if err != nil {
		return fmt.Errorf("--advertise-client-url: %w", err)
	}
	host, _, _ := net.SplitHostPort(e.Address())
	if e.Scheme != c.scheme() || net.ParseIP(host).IsUnspecified() {
		return fmt.Errorf("--advertise-client-url %s: want %s://HOST:PORT, where clients reach this gateway", c.AdvertiseClientURL, c.scheme())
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
