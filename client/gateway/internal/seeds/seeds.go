// Package seeds is for the gateway, and reads the endpoints that the user has named, in a flag or in SRV records.
// Discovery starts from them.
package seeds

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/srv"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
)

// maxSRVRecords bounds the connections and checks that a DNS answer can cause.
const maxSRVRecords = 32

// Seed is an endpoint that the user has named, directly or in an SRV record. Its host keeps a final dot, without which
// the resolver could try the search domains, and find another cluster.
type Seed struct {
	endpoint.Endpoint
	share Share
}

// Share is the priority and weight of an SRV record (RFC 2782).
type Share struct{ Priority, Weight uint16 }

// unlisted is the share of every member that has no SRV record.
var unlisted = Share{Priority: math.MaxUint16, Weight: 1}

// List has at least one seed, in the user's order or that of the SRV priorities.
type List []Seed

// Source holds the flags that name the seeds.
type Source struct {
	Endpoints []string // It is used unless there is an SRV domain.

	SRVDomain, SRVName string
	AllowsPlainText    bool // SRV records of members without TLS count too.
}

// flag returns the flag that an error has to name.
func (s Source) flag() string {
	if s.SRVDomain != "" {
		return "--discovery-srv " + s.SRVDomain
	}
	return "--endpoints"
}

// Read returns the current seeds, or an error that names the flag.
func (s Source) Read() (List, error) {
	read := s.parseEndpoints
	if s.SRVDomain != "" {
		read = s.lookUpSRV
	}
	seeds, err := read()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.flag(), err)
	}
	return seeds, nil
}

// NamesTLS reports whether the flags say that a member speaks TLS.
func (s Source) NamesTLS() bool {
	if s.SRVDomain != "" {
		return !s.AllowsPlainText
	}
	seeds, _ := s.parseEndpoints() // Read reports the error.
	return slices.ContainsFunc(seeds, func(seed Seed) bool { return seed.Scheme == endpoint.HTTPS })
}

func (s Source) parseEndpoints() (seeds List, err error) {
	endpoints, err := endpoint.ParseList(s.Endpoints...)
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
		seeds = append(seeds, Seed{e, unlisted})
	}
	return seeds, nil
}

func (s Source) lookUpSRV() (seeds List, err error) {
	found, err := srv.GetClient("etcd-client", s.SRVDomain, s.SRVName)
	if err != nil {
		return nil, err
	}
	for i, record := range found.SRVs {
		e, err := endpoint.Parse(found.Endpoints[i])
		if err != nil {
			continue // The target "." says that the service is not offered.
		}
		seed := Seed{e, Share{record.Priority, record.Weight}}
		duplicate := slices.ContainsFunc(seeds, func(other Seed) bool { return other.Key() == seed.Key() })
		if !duplicate && (s.AllowsPlainText || e.Scheme == endpoint.HTTPS) {
			seeds = append(seeds, seed)
		}
	}
	switch {
	case len(seeds) > maxSRVRecords:
		return nil, fmt.Errorf("the records name %d members: at most %d are supported", len(seeds), maxSRVRecords)
	case len(seeds) == 0 && s.AllowsPlainText:
		return nil, errors.New("no record names a host and a port")
	case len(seeds) == 0:
		return nil, errors.New("the records name no member with TLS: allow others with --insecure-discovery")
	}
	// The resolver shuffles the records.
	slices.SortFunc(seeds, func(a, b Seed) int {
		return cmp.Or(cmp.Compare(a.share.Priority, b.share.Priority), cmp.Compare(a.Address(), b.Address()))
	})
	return seeds, nil
}

// Endpoints returns the seeds as discovery takes them.
func (l List) Endpoints() (endpoints []prober.Endpoint) {
	for _, seed := range l {
		endpoints = append(endpoints, prober.Endpoint{Address: seed.Address(), ServerName: seed.Address()})
	}
	return endpoints
}

// Addresses returns the host:port of each seed.
func (l List) Addresses() (addresses []string) {
	for _, seed := range l {
		addresses = append(addresses, seed.Address())
	}
	return addresses
}

// Shares gives each endpoint, by its address, the share of the seed that names it or that it was resolved from.
func (l List) Shares(endpoints []prober.Endpoint) map[string]Share {
	shares := make(map[string]Share, len(endpoints))
	for _, e := range endpoints {
		shares[e.Address] = unlisted
		if i := slices.IndexFunc(l, func(seed Seed) bool { return seed.Address() == e.ServerName }); i >= 0 {
			shares[e.Address] = l[i].share
		}
	}
	return shares
}
