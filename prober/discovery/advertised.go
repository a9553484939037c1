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
		return errors.New("it has no TLS, but the given endpoint has")
	case !tls && url.UsesTLS(tls):
		return errors.New("it needs TLS, but the given endpoint has none")
	case len(members.advertisers(url.Address())) > 1:
		return errors.New("several members advertise it")
	case local && !f.givenIsLocal():
		return errors.New("it is local to the member's host")
	case !local && f.loginStaysLocal():
		return errors.New("the login would leave this host without TLS")
	}
	return nil
}

// loginStaysLocal reports whether the user sends a login in plain text to this host only. A local
// tunnel may encrypt it, so it goes nowhere else unless the user asked for all members.
func (f *findings) loginStaysLocal() bool {
	return f.config.Mode == Auto && f.config.Login != nil && !f.config.usesTLS() && f.givenIsLocal()
}

// givenIsLocal reports whether a given endpoint leads to this host.
func (f *findings) givenIsLocal() bool {
	return f.resolvesLocally || slices.ContainsFunc(f.config.Endpoints, func(e prober.Endpoint) bool { return isLocal(e.Address) })
}

// advertised returns the admitted addresses of a member.
func (f *findings) advertised(id membership.ID) []prober.Endpoint {
	members := f.roster()
	var targets []prober.Endpoint
	for _, text := range members[id] {
		if url, err := endpoint.Parse(text); err == nil && f.admit(url, members) == nil {
			targets = append(targets, prober.Endpoint{Address: url.Address(), ServerName: url.Address()})
		}
	}
	return targets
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
