package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v4"
	"go.etcd.io/etcd/client/pkg/v3/srv"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// srvInterval is how often SRV records are read again.
	srvInterval = 30 * time.Second
	// maxSRVRecords bounds the connections and checks that a DNS answer can cause.
	maxSRVRecords = 32
)

// seed is an endpoint that the user has named, directly or in an SRV record.
type seed struct {
	endpoint.Endpoint
	share share
}

// unlisted is the share of every member that has no SRV record.
var unlisted = share{priority: math.MaxUint16, weight: 1}

func (c Config) seedFlag() string {
	if c.DiscoverySRV != "" {
		return "--discovery-srv " + c.DiscoverySRV
	}
	return "--endpoints"
}

// seeds returns at least one seed, or an error that names the flag.
func (c Config) seeds() ([]seed, error) {
	read := c.parseEndpoints
	if c.DiscoverySRV != "" {
		read = c.lookUpSRV
	}
	seeds, err := read()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.seedFlag(), err)
	}
	return seeds, nil
}

func (c Config) parseEndpoints() (seeds []seed, err error) {
	endpoints, err := endpoint.ParseList(c.Endpoints...)
	if err != nil {
		return nil, err
	}
	if len(endpoints) == 0 {
		return nil, errors.New("name at least one member of etcd")
	}
	for _, e := range endpoints {
		if e.IsSocket() {
			return nil, fmt.Errorf("%s is a Unix socket: want the host and port of a member", e)
		}
		seeds = append(seeds, newSeed(e, unlisted))
	}
	return seeds, nil
}

// newSeed drops the final dot of a name, so that the endpoint label is the same however it is written.
func newSeed(e endpoint.Endpoint, s share) seed {
	e.Host = strings.TrimSuffix(e.Host, ".")
	return seed{e, s}
}

func (c Config) lookUpSRV() (seeds []seed, err error) {
	found, err := srv.GetClient("etcd-client", c.DiscoverySRV, c.DiscoverySRVName)
	if err != nil {
		return nil, err
	}
	for i, record := range found.SRVs {
		e, err := endpoint.Parse(found.Endpoints[i])
		if err != nil {
			continue // The target "." says that the service is not offered.
		}
		s := newSeed(e, share{record.Priority, record.Weight})
		duplicate := slices.ContainsFunc(seeds, func(other seed) bool { return other.Key() == s.Key() })
		if !duplicate && (c.InsecureDiscovery || e.Scheme == endpoint.HTTPS) {
			seeds = append(seeds, s)
		}
	}
	switch {
	case len(seeds) > maxSRVRecords:
		return nil, fmt.Errorf("the records name %d members: at most %d are supported", len(seeds), maxSRVRecords)
	case len(seeds) == 0 && c.InsecureDiscovery:
		return nil, errors.New("no record names a host and a port")
	case len(seeds) == 0:
		return nil, errors.New("the records name no member with TLS: allow others with --insecure-discovery")
	}
	// The resolver shuffles the records.
	slices.SortFunc(seeds, func(a, b seed) int {
		return cmp.Or(cmp.Compare(a.share.priority, b.share.priority), cmp.Compare(a.Address(), b.Address()))
	})
	return seeds, nil
}

// followSRV sends the seeds whenever the SRV records have changed, until ctx ends.
func (g *gateway) followSRV(ctx context.Context, current []seed, changed chan<- []seed) {
	for {
		select {
		case <-time.After(srvInterval):
		case <-ctx.Done():
			return
		}
		seeds, err := g.retrySRV(ctx)
		if err != nil || slices.Equal(seeds, current) {
			continue
		}
		g.log.Info("the SRV records have changed", "endpoints", addressesOf(endpointsOf(seeds)))
		select {
		case changed <- seeds:
			current = seeds
		case <-ctx.Done():
		}
	}
}

// retrySRV fails only when ctx ends, and logs only the first failure.
func (g *gateway) retrySRV(ctx context.Context) ([]seed, error) {
	pauses := backoff.NewExponentialBackOff(backoff.WithInitialInterval(time.Second), backoff.WithMaxInterval(srvInterval), backoff.WithMaxElapsedTime(0))
	logged := false
	return backoff.RetryNotifyWithData(g.lookUpSRV, backoff.WithContext(pauses, ctx), func(err error, _ time.Duration) {
		if !logged {
			g.log.Warn("cannot read the SRV records, keeping the known members", "error", err)
		}
		logged = true
	})
}

// verifySeeds fails if a seed is the gateway itself, or if none resolves.
func verifySeeds(ctx context.Context, seeds []seed, listener net.Addr) error {
	var lookups errgroup.Group
	failures := make([]error, len(seeds))
	for i, s := range seeds {
		lookups.Go(func() error {
			var ips []string
			ips, failures[i] = net.DefaultResolver.LookupHost(ctx, s.Host)
			if slices.ContainsFunc(ips, func(ip string) bool { return pointsAt(net.JoinHostPort(ip, s.Port), listener) }) {
				return fmt.Errorf("%s is this gateway itself: name members of etcd, or choose another --listen-addr", s.Address())
			}
			return nil
		})
	}
	if err := lookups.Wait(); err != nil {
		return err
	}
	if !slices.Contains(failures, nil) {
		return fmt.Errorf("no host name resolves, correct them or the DNS: %w", failures[0])
	}
	return nil
}

// sharesOf gives each endpoint the share of the seed that names it, or that it was resolved from.
func sharesOf(endpoints []prober.Endpoint, seeds []seed) map[string]share {
	shares := make(map[string]share, len(endpoints))
	for _, e := range endpoints {
		shares[e.Address] = unlisted
		if i := slices.IndexFunc(seeds, func(s seed) bool { return s.Address() == e.ServerName }); i >= 0 {
			shares[e.Address] = seeds[i].share
		}
	}
	return shares
}

func endpointsOf(seeds []seed) (endpoints []prober.Endpoint) {
	for _, s := range seeds {
		endpoints = append(endpoints, prober.Endpoint{Address: s.Address(), ServerName: s.Address()})
	}
	return endpoints
}

func addressesOf(endpoints []prober.Endpoint) (addresses []string) {
	for _, e := range endpoints {
		addresses = append(addresses, e.Address)
	}
	return addresses
}
