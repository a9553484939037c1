package discovery

import (
	"errors"
	"slices"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
)

// advertisers returns the members that have an address among their client URLs, sorted.
func (r roster) advertisers(address string) []membership.ID {
	wanted, err := endpoint.Parse(address)
	if err != nil {
		return nil
	}
	var ids []membership.ID
	for id, urls := range r {
		if slices.ContainsFunc(urls, func(url string) bool {
			e, err := endpoint.Parse(url)
			return err == nil && e.Key() == wanted.Key()
		}) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// admit returns an error if a client URL from the member list must not be dialed.
func (f *findings) admit(url endpoint.Endpoint, members roster) error {
	tls, local := f.config.usesTLS(), isLocal(url.Address())
	switch {
	case tls && !url.UsesTLS(tls):
		return errors.New("it has no TLS, but the given endpoint uses TLS")
	case !tls && url.UsesTLS(tls):
		return errors.New("it needs TLS, but the given endpoint has none")
	case len(members.advertisers(url.Address())) > 1:
		return errors.New("several members advertise it")
	case local && !f.givenIsLocal():
		return errors.New("it is local to the member's host")
	}
	return nil
}

// givenIsLocal reports whether a given endpoint leads to this host.
func (f *findings) givenIsLocal() bool {
	return f.resolvesLocally || slices.ContainsFunc(f.config.Endpoints, func(e prober.Endpoint) bool { return isLocal(e.Address) })
}

// advertised returns the admitted addresses of a member, if the user has asked for them. Equal IDs do
// not show that they lead where the given endpoints do: two installations of one manifest have the same.
func (f *findings) advertised(id membership.ID) []prober.Endpoint {
	if f.config.Mode != Always {
		return nil
	}
	members := f.roster()
	var targets []prober.Endpoint
	for _, text := range members[id] {
		if url, err := endpoint.Parse(text); err == nil && f.admit(url, members) == nil {
			targets = append(targets, prober.Endpoint{Address: url.Address(), ServerName: url.Address()})
		}
	}
	return targets
}

// shimOf returns the shim that the user has named for one of a member's client URLs, if any.
func (f *findings) shimOf(id membership.ID) string {
	for _, url := range f.roster()[id] {
		if shim := f.config.Shims[endpoint.DialAddress(url)]; shim != "" {
			return shim
		}
	}
	return ""
}

// isLocal reports whether an address means the host on which it is dialed.
func isLocal(address string) bool {
	e, err := endpoint.Parse(address)
	return err == nil && e.IsLocal()
}

func isSocket(address string) bool {
	network, _ := endpoint.Network(address)
	return network == "unix"
}
