package etcdconfig

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// defaultClientURL is etcd's default for --listen-client-urls.
const defaultClientURL = "http://localhost:2379"

// defaultTLSClientURL is assumed for a file that has certificates but no listeners.
const defaultTLSClientURL = "https://localhost:2379"

// Endpoint returns the client URL at which a process on the member's host reaches it.
func (c Config) Endpoint() (endpoint.Endpoint, error) {
	listeners, err := c.clientListeners()
	if err != nil {
		return endpoint.Endpoint{}, err
	}
	return c.reach(listeners), nil
}

// MetricsURL returns where the member serves its metrics: at listen-metrics-urls, or else at listen-client-http-urls.
// It returns "" if the member does so at its client URLs.
func (c Config) MetricsURL() (string, error) {
	setting, urls := "listen-metrics-urls", c.ListenMetricsURLs
	if urls == "" {
		setting, urls = "listen-client-http-urls", c.ListenClientHTTPURLs
	}
	if urls == "" {
		return "", nil
	}
	listeners, err := parseListeners(setting, urls)
	if err != nil {
		return "", err
	}
	return c.reach(listeners).String(), nil
}

// publicListener returns the listener that other hosts are most likely to use.
func (c Config) publicListener(listeners []endpoint.Endpoint) endpoint.Endpoint {
	advertised := c.advertised()
	listeners = prefer(listeners, func(e endpoint.Endpoint) bool { return !e.IsSocket() })
	listeners = prefer(listeners, func(e endpoint.Endpoint) bool { return !e.IsLocal() || isWildcard(e) })
	listeners = prefer(listeners, usesTLS)
	listeners = prefer(listeners, func(e endpoint.Endpoint) bool { return slices.Contains(advertised, e) })
	return listeners[0]
}

// reach chooses how to connect to one of the listeners. With TLS the certificate has to be valid
// for the address. Advertised URLs come last, because one may be a load balancer.
//
// It prefers TCP to a Unix socket and https to http, and turns a wildcard address into loopback. If the certificate covers
// none of those addresses, it takes the first advertised host that the certificate covers.
func (c Config) reach(listeners []endpoint.Endpoint) endpoint.Endpoint {
	listeners = prefer(listeners, func(e endpoint.Endpoint) bool { return !e.IsSocket() })
	listeners = prefer(listeners, usesTLS)
	var candidates []endpoint.Endpoint
	for _, listener := range listeners {
		candidates = append(candidates, localNames(listener)...)
	}
	// ClientFiles reports a certificate that cannot be read.
	chain, err := connect.ReadCertificates(c.Security.CertFile)
	if err != nil || candidates[0].Scheme != endpoint.HTTPS {
		return candidates[0]
	}
	for _, e := range c.advertised() {
		if e.Scheme == endpoint.HTTPS {
			candidates = append(candidates, e.WithPort(c.publicListener(listeners).Port))
		}
	}
	return prefer(candidates, func(e endpoint.Endpoint) bool { return chain[0].VerifyHostname(e.Host) == nil })[0]
}

// localNames returns the addresses that lead to a listener from its own host.
func localNames(listener endpoint.Endpoint) []endpoint.Endpoint {
	hosts := []string{listener.Host}
	switch {
	case isWildcard(listener):
		hosts = []string{"127.0.0.1", "localhost", "::1"}
	case listener.Host == "127.0.0.1":
		hosts = append(hosts, "localhost")
	case listener.Host == "localhost":
		hosts = append(hosts, "127.0.0.1")
	}
	var names []endpoint.Endpoint
	for _, host := range hosts {
		listener.Host = host
		names = append(names, listener)
	}
	return names
}

// AssumedURL returns what stands in for etcd's client URLs, or "" if the configuration has them.
func (c Config) AssumedURL() string {
	switch {
	case c.ListenClientURLs != "":
		return ""
	case c.ServesTLS():
		return defaultTLSClientURL
	default:
		return defaultClientURL
	}
}

func (c Config) clientListeners() ([]endpoint.Endpoint, error) {
	return parseListeners("listen-client-urls", cmp.Or(c.ListenClientURLs, c.AssumedURL()))
}

// advertised only guides the choice among listeners, so an invalid value counts as none.
func (c Config) advertised() []endpoint.Endpoint {
	list, _ := parseListeners("advertise-client-urls", c.AdvertiseClientURLs)
	return list
}

// parseListeners reads the URLs one by one, because etcd can serve http and https on one address.
func parseListeners(setting, urls string) ([]endpoint.Endpoint, error) {
	var listeners []endpoint.Endpoint
	for url := range strings.SplitSeq(urls, ",") {
		list, err := endpoint.ParseList(url)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", setting, err)
		}
		listeners = append(listeners, list...)
	}
	for _, e := range listeners {
		if e.Scheme == "" {
			return nil, fmt.Errorf("%s: %s does not say whether it uses TLS: write http:// or https://, as etcd requires", setting, e)
		}
	}
	if len(listeners) == 0 {
		return nil, fmt.Errorf("%s lists no URL", setting)
	}
	return listeners, nil
}

// prefer returns the endpoints that match, or all of them if none does.
func prefer(list []endpoint.Endpoint, matches func(endpoint.Endpoint) bool) []endpoint.Endpoint {
	if !slices.ContainsFunc(list, matches) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), func(e endpoint.Endpoint) bool { return !matches(e) })
}

func usesTLS(e endpoint.Endpoint) bool { return e.UsesTLS(false) }

func isWildcard(e endpoint.Endpoint) bool {
	ip, err := netip.ParseAddr(e.Host)
	return err == nil && ip.IsUnspecified()
}
