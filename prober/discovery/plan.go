package discovery

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
)

// forgetAfter is how many surveys a member may miss while etcd refuses to tell whether it was removed.
const forgetAfter = 10

// plan is the decision of a survey. It is immutable. The zero plan uses the given endpoints as they are.
type plan struct {
	cluster membership.ID
	shared  []string // the given addresses that stand for the whole cluster
	routes  map[membership.ID]route
}

// route is the way to one member. It is direct, or pinned: through a load balancer, with Member set.
type route struct {
	prober.Endpoint
	missed int // surveys in a row in which other members answered but this one did not
}

func (p plan) inUse() bool { return p.cluster != 0 }

// lacks reports whether discovered members are in use, but not this one.
func (p plan) lacks(id membership.ID) bool {
	_, routed := p.routes[id]
	return p.inUse() && id != 0 && !routed
}

func (p plan) directRoutes() []prober.Endpoint {
	var direct []prober.Endpoint
	for _, r := range p.routes {
		if r.Member == 0 {
			direct = append(direct, r.Endpoint)
		}
	}
	return direct
}

// restrictedTo returns the plan with only some of its routes.
func (p plan) restrictedTo(keep func(prober.Endpoint) bool) plan {
	p.routes = maps.Clone(p.routes)
	maps.DeleteFunc(p.routes, func(_ membership.ID, r route) bool { return !keep(r.Endpoint) })
	return p
}

// result applies the plan. No given endpoint is ever dropped.
func (p plan) result(given []prober.Endpoint) *Result {
	r := &Result{Cluster: p.cluster}
	for _, e := range given {
		if slices.Contains(p.shared, e.Address) {
			r.Fallback = append(r.Fallback, e)
		} else {
			r.Endpoints = append(r.Endpoints, e)
		}
	}
	for _, route := range p.routes {
		route.Cluster = p.cluster
		r.Endpoints = append(r.Endpoints, route.Endpoint)
	}
	r.Endpoints = sortedEndpoints(r.Endpoints)
	return r
}

// inheritedBy returns the plan to start from after the given endpoints have changed from old to
// those of c. The members stay in use if the new endpoints are known to lead to them.
func (p plan) inheritedBy(c Config, old []prober.Endpoint) plan {
	isGiven := func(address string) bool {
		return slices.ContainsFunc(c.Endpoints, func(e prober.Endpoint) bool { return e.Address == address })
	}
	overlaps := slices.ContainsFunc(p.result(old).Endpoints, func(e prober.Endpoint) bool { return isGiven(e.Address) })
	p.shared = filter(p.shared, isGiven)
	switch {
	case c.Mode == Always && (overlaps || len(p.shared) > 0):
		return p
	case len(p.shared) > 0:
		return p.restrictedTo(func(e prober.Endpoint) bool { return isGiven(e.Address) || isGiven(e.ServerName) })
	}
	return plan{}
}

// plan chooses a route to each member.
func (f *findings) plan() plan {
	if !f.wantsMembers() {
		return plan{}
	}
	if len(f.ownAnswers()) == 0 {
		return f.previous.ifUseful(f.config.Endpoints) // An outage says nothing about the members.
	}
	p := plan{cluster: f.cluster(), routes: make(map[membership.ID]route)}
	for _, e := range f.shared() {
		p.shared = append(p.shared, e.Address)
	}
	for _, id := range f.members() {
		if r, ok := f.routeTo(id); ok {
			r.Shim = cmp.Or(f.shimOf(id), r.Shim)
			p.routes[id] = r
		}
	}
	return p.ifUseful(f.config.Endpoints)
}

// ifUseful returns the zero plan if there is nothing to fail over to.
func (p plan) ifUseful(given []prober.Endpoint) plan {
	if len(p.result(given).Endpoints) < 2 {
		return plan{}
	}
	return p
}

// members returns the members that need a route, sorted. Without the member list, they are those
// that have answered lately.
func (f *findings) members() []membership.ID {
	ids := slices.Collect(maps.Keys(f.roster()))
	if len(ids) == 0 {
		ids = responders(f.ownAnswers())
		for id, r := range f.previous.routes {
			if r.missed < forgetAfter && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return ids[:min(len(ids), maxMembers)]
}

// routeTo returns the route to a member. It prefers an address of the member's own, see [findings.directRoute], to a
// connection that is pinned through a load balancer.
//
// A silent member keeps its route, because judging its health is the prober's job. It loses the route when something else
// answers at its address, or when it is no longer among [findings.members].
func (f *findings) routeTo(id membership.ID) (route, bool) {
	if e, ok := f.directRoute(id); ok {
		return route{Endpoint: e}, true
	}
	if e, ok := f.pinnedRoute(id); ok {
		return route{Endpoint: e}, true
	}
	old, known := f.previous.routes[id]
	old.missed++
	takenOver := old.Member == 0 && f.answered(old.Endpoint)
	return old, known && !takenOver
}

// directRoute returns an address at which only this member has answered. It prefers a given
// endpoint, then the address in use, then an advertised one, then a confirmed DNS record.
//
// Advertised addresses are used only in the mode [Always], see [findings.advertised]. A DNS record of a shared endpoint is
// confirmed if only this member advertises it, or if it has given sharingSamples answers.
func (f *findings) directRoute(id membership.ID) (prober.Endpoint, bool) {
	shared := f.shared()
	confirmed := filter(f.recordsOf(shared...), func(e prober.Endpoint) bool {
		ownURL := slices.Equal(f.roster().advertisers(e.Address), []membership.ID{id})
		return ownURL || len(f.sites[e.Address].answers) >= sharingSamples
	})
	for _, e := range slices.Concat(f.config.Endpoints, f.previous.directRoutes(), f.advertised(id), confirmed) {
		isShared := slices.ContainsFunc(shared, func(s prober.Endpoint) bool { return s.Address == e.Address })
		if !isShared && f.onlyAnswerIs(e, id) {
			e.ServerName = f.sites[e.Address].serverName
			return e, true
		}
	}
	return prober.Endpoint{}, false
}

func (f *findings) onlyAnswerIs(e prober.Endpoint, id membership.ID) bool {
	cluster := f.cluster()
	return f.answered(e) && !slices.ContainsFunc(f.sites[e.Address].answers, func(a answer) bool {
		return a.cluster != cluster || a.member != id
	})
}

// pinnedRoute returns a load balancer through which the member has answered, now or when it was pinned.
func (f *findings) pinnedRoute(id membership.ID) (prober.Endpoint, bool) {
	balancers := f.balancers()
	for _, e := range balancers {
		if !slices.Contains(responders(f.inCluster(f.sites[e.Address].answers)), id) {
			continue
		}
		old := f.previous.routes[id]
		if old.Member != 0 && slices.ContainsFunc(balancers, func(b prober.Endpoint) bool { return b.Address == old.Address }) {
			return old.Endpoint, true // Another address would only move the connections.
		}
		return prober.Endpoint{Address: e.Address, ServerName: e.ServerName, Member: id}, true
	}
	return prober.Endpoint{}, false
}

// balancers returns the addresses through which connections can be pinned. A name with several
// addresses is not one, because a dialer stays with the first that connects.
func (f *findings) balancers() []prober.Endpoint {
	if f.config.NoPinning {
		return nil
	}
	var balancers []prober.Endpoint
	for _, e := range f.shared() {
		if len(f.records[e.Address]) == 0 && f.answered(e) {
			balancers = append(balancers, e)
		}
		balancers = append(balancers, filter(f.recordsOf(e), func(record prober.Endpoint) bool {
			return len(responders(f.inCluster(f.sites[record.Address].answers))) > 1
		})...)
	}
	return balancers
}

func (f *findings) membersWithoutAddress() []membership.ID {
	return filter(f.members(), func(id membership.ID) bool {
		_, ok := f.directRoute(id)
		return !ok
	})
}

// advertisedToTry returns the client URLs that could give a member an address of its own.
func (f *findings) advertisedToTry() []prober.Endpoint {
	var targets []prober.Endpoint
	for _, id := range f.membersWithoutAddress() {
		targets = append(targets, f.advertised(id)...)
	}
	return filter(targets, func(e prober.Endpoint) bool { return !f.answered(e) })
}

// recordsToConfirm returns the DNS records that could do so. One answer is not enough, because each
// record may be a load balancer.
func (f *findings) recordsToConfirm() []prober.Endpoint {
	missing := f.membersWithoutAddress()
	return filter(f.recordsOf(f.shared()...), func(e prober.Endpoint) bool {
		return slices.ContainsFunc(missing, func(id membership.ID) bool { return f.onlyAnswerIs(e, id) })
	})
}

// membersToSearch returns the members that have answered on no usable route in this survey.
func (f *findings) membersToSearch() []membership.ID {
	return filter(f.membersWithoutAddress(), func(id membership.ID) bool {
		_, ok := f.pinnedRoute(id)
		return !ok
	})
}

// isComplete reports whether repeating the survey is pointless until something changes.
func (f *findings) isComplete() bool {
	if len(f.answersAt(f.config.Endpoints...)) == 0 && len(f.ownAnswers()) == 0 {
		return false
	}
	if slices.ContainsFunc(f.config.Endpoints, f.isUndecided) {
		return false
	}
	return !f.wantsMembers() || len(f.membersToSearch()) == 0
}

// isUndecided reports whether the test for a proxy is still outstanding.
func (f *findings) isUndecided(e prober.Endpoint) bool {
	return f.looksShared(e) && !f.isShared(e) && !f.isProxy(e)
}
