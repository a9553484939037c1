package discovery

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
)

// answer is what one connection reported.
type answer struct {
	cluster, member membership.ID
	members         roster // nil if etcd refused to list them
	proxy           bool   // a gRPC proxy answered instead of a member, or another server that is to be treated like one
	anonymous       bool   // that is known only from a response without a member ID, which kine gives too
	forming         bool   // a voting member has yet to start, and so is not among the members
}

// roster holds the client URLs of the voting members that have started.
type roster map[membership.ID][]string

func answerFrom(r membership.Roster) answer {
	if r.Responder == 0 {
		return answer{proxy: true, anonymous: true}
	}
	a := answer{cluster: r.Cluster, member: r.Responder}
	if len(r.Members) > 0 {
		a.members = make(roster)
	}
	for _, m := range r.Members {
		a.forming = a.forming || !m.Learner && len(m.ClientURLs) == 0
		if m.ID != 0 && !m.Learner && len(m.ClientURLs) > 0 && len(a.members) < maxMembers {
			a.members[m.ID] = m.ClientURLs[:min(len(m.ClientURLs), maxURLs)]
		}
	}
	return a
}

func responders(answers []answer) []membership.ID {
	return distinctIDs(answers, func(a answer) membership.ID { return a.member })
}

func clustersOf(answers []answer) []membership.ID {
	return distinctIDs(answers, func(a answer) membership.ID { return a.cluster })
}

func distinctIDs(answers []answer, field func(answer) membership.ID) []membership.ID {
	var ids []membership.ID
	for _, a := range answers {
		if id := field(a); id != 0 && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// site is what one address answered during a survey.
type site struct {
	serverName  string // the name against which its certificate was verified
	answers     []answer
	problem     membership.Failure // why the connections without an answer failed
	mismatch    bool               // a server has answered that does not suit the client's settings
	proxyTested bool
}

// findings are the facts of one survey. Apart from record and setRecords, its methods are pure.
type findings struct {
	config   Config
	previous plan
	sites    map[string]site     // by address
	records  map[string][]string // the sorted addresses of each given name that has several
	ignored  map[string]int      // how many more addresses such a name has

	resolved map[string][]string // all addresses of each given name that has any, by its server name

	resolvesLocally bool // a given name has a loopback address
}

func newFindings(c Config, previous plan) *findings {
	return &findings{
		config: c, previous: previous, sites: map[string]site{},
		records: map[string][]string{}, ignored: map[string]int{}, resolved: map[string][]string{},
	}
}

func (f *findings) record(address string, s site) {
	known := f.sites[address]
	s.answers = append(known.answers, s.answers...)
	s.proxyTested = s.proxyTested || known.proxyTested
	f.sites[address] = s
}

func (f *findings) setRecords(given prober.Endpoint, addresses []string) {
	name := given.Address
	if len(addresses) > 0 {
		f.resolved[cmp.Or(given.ServerName, name)] = addresses
	}
	if len(addresses) > maxRecords {
		f.ignored[name] = len(addresses) - maxRecords
		addresses = addresses[:maxRecords]
	}
	f.resolvesLocally = f.resolvesLocally || slices.ContainsFunc(addresses, isLocal)
	if len(addresses) > 1 {
		f.records[name] = slices.Sorted(slices.Values(addresses))
	}
}

// isOnPath reports whether a route that was found earlier may still be used. An address that has left
// its name may not, but a failed lookup says nothing.
func (f *findings) isOnPath(route prober.Endpoint) bool {
	addresses, resolved := f.resolved[route.ServerName]
	isGiven := slices.ContainsFunc(f.config.Endpoints, func(e prober.Endpoint) bool { return e.Address == route.Address })
	if f.config.Mode == Always || isGiven {
		return true
	}
	return !resolved || slices.Contains(addresses, route.Address)
}

// needsSurvey reports whether a survey could change anything. A Unix socket is taken to be one member's.
func (c Config) needsSurvey() bool {
	return c.Mode != Off && slices.ContainsFunc(c.Endpoints, func(e prober.Endpoint) bool {
		return c.Mode == Always || !isSocket(e.Address)
	})
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}

func (f *findings) unvisited(targets []prober.Endpoint) []prober.Endpoint {
	return filter(targets, func(e prober.Endpoint) bool {
		_, visited := f.sites[e.Address]
		return !visited
	})
}

func (f *findings) answered(e prober.Endpoint) bool { return len(f.sites[e.Address].answers) > 0 }

// recordsOf returns the addresses of given names. They keep the name for TLS.
func (f *findings) recordsOf(given ...prober.Endpoint) []prober.Endpoint {
	var records []prober.Endpoint
	for _, e := range given {
		for _, address := range f.records[e.Address] {
			records = append(records, prober.Endpoint{Address: address, ServerName: cmp.Or(e.ServerName, e.Address)})
		}
	}
	return records
}

// entrances returns given endpoints and the addresses of their names.
func (f *findings) entrances(given ...prober.Endpoint) []prober.Endpoint {
	return slices.Concat(given, f.recordsOf(given...))
}

// answersAt returns all that was heard at endpoints, including the addresses of their names.
func (f *findings) answersAt(endpoints ...prober.Endpoint) []answer {
	var answers []answer
	for _, e := range f.entrances(endpoints...) {
		answers = append(answers, f.sites[e.Address].answers...)
	}
	return answers
}

// cluster returns the cluster whose members may be used, or zero. Once members are in use it stays
// theirs. Before that, the given endpoints have to agree.
func (f *findings) cluster() membership.ID {
	if f.previous.inUse() {
		return f.previous.cluster
	}
	if clusters := clustersOf(f.answersAt(f.config.Endpoints...)); len(clusters) == 1 {
		return clusters[0]
	}
	return 0
}

// clusterWasReplaced reports whether only other clusters answer at the given endpoints, as after a
// restore or a migration. A shared endpoint defines the cluster, as it does for the official client.
// One member's address may just have been reused, so it counts only if no known member answers.
func (f *findings) clusterWasReplaced() bool {
	if !f.previous.inUse() || !f.onlyOthersAnswer(f.config.Endpoints...) {
		return false
	}
	return f.onlyOthersAnswer(f.shared()...) || len(f.ownAnswers()) == 0
}

func (f *findings) onlyOthersAnswer(endpoints ...prober.Endpoint) bool {
	clusters := clustersOf(f.answersAt(endpoints...))
	return len(clusters) > 0 && !slices.Contains(clusters, f.previous.cluster)
}

// possiblyMoved returns the shared endpoints at which the cluster in use has not answered yet, but
// another has. More connections tell whether they lead to both.
func (f *findings) possiblyMoved() []prober.Endpoint {
	return filter(f.shared(), func(e prober.Endpoint) bool { return f.answered(e) && f.onlyOthersAnswer(e) })
}

// ownAnswers returns the answers of our cluster, in a stable order.
func (f *findings) ownAnswers() []answer {
	var all []answer
	for _, address := range slices.Sorted(maps.Keys(f.sites)) {
		all = append(all, f.sites[address].answers...)
	}
	return f.inCluster(all)
}

func (f *findings) inCluster(answers []answer) []answer {
	cluster := f.cluster()
	return filter(answers, func(a answer) bool { return !a.proxy && a.cluster == cluster })
}

// roster merges all member lists, because that of a partitioned member lacks recent additions.
func (f *findings) roster() roster {
	merged := make(roster)
	for _, a := range f.ownAnswers() {
		for _, id := range slices.Sorted(maps.Keys(a.members)) {
			if merged[id] == nil && len(merged) < maxMembers {
				merged[id] = a.members[id]
			}
		}
	}
	return merged
}

// agreesWith reports whether the answers so far hold nothing that an earlier survey did not find.
func (f *findings) agreesWith(earlier *findings) bool {
	for _, e := range f.config.Endpoints {
		known := responders(earlier.answersAt(e))
		if earlier.isShared(e) {
			known = earlier.members()
		}
		for _, id := range responders(f.answersAt(e)) {
			if !slices.Contains(known, id) {
				return false
			}
		}
		if f.isProxy(e) && !earlier.isProxy(e) {
			return false
		}
	}
	return maps.EqualFunc(f.records, earlier.records, slices.Equal) && maps.EqualFunc(f.roster(), earlier.roster(), slices.Equal)
}

func (f *findings) isProxy(e prober.Endpoint) bool {
	return slices.ContainsFunc(f.answersAt(e), func(a answer) bool { return a.proxy })
}

// looksShared reports whether several members answer at a given endpoint or advertise it. Members
// often all advertise localhost, where each means itself.
func (f *findings) looksShared(e prober.Endpoint) bool {
	if len(responders(f.inCluster(f.answersAt(e)))) > 1 {
		return true
	}
	return !isLocal(e.Address) && len(f.roster().advertisers(e.Address)) > 1
}

// isShared reports whether a given endpoint stands for the cluster instead of one member. That takes several members that
// answer at it or advertise it ([findings.looksShared]), and a test that shows it to be no proxy
// ([surveyor.ruleOutProxies]). The endpoint then stays shared, because a Service can be down to one ready member for a
// while.
//
// Only such an endpoint turns discovery on by default. An application that names one member, as in a health check of that
// member, must not get answers from another.
func (f *findings) isShared(e prober.Endpoint) bool {
	if slices.Contains(f.previous.shared, e.Address) {
		return true
	}
	tested := slices.ContainsFunc(f.entrances(e), func(e prober.Endpoint) bool { return f.sites[e.Address].proxyTested })
	return tested && !f.isProxy(e) && f.looksShared(e)
}

func (f *findings) shared() []prober.Endpoint { return filter(f.config.Endpoints, f.isShared) }

// wantsMembers reports whether members beyond the given endpoints are to be used.
func (f *findings) wantsMembers() bool {
	return f.cluster() != 0 && (f.config.Mode == Always || len(f.shared()) > 0)
}

// possiblyShared returns the given endpoints about which only more connections can tell.
func (f *findings) possiblyShared() []prober.Endpoint {
	members := f.roster()
	return filter(f.config.Endpoints, func(e prober.Endpoint) bool {
		seen := responders(f.answersAt(e))
		ownURL := slices.Equal(seen, members.advertisers(e.Address))
		return f.answered(e) && len(seen) == 1 && len(members) != 1 && !ownURL && !f.isShared(e)
	})
}

// possibleProxies returns one working address of each endpoint that newly looks shared.
func (f *findings) possibleProxies() []prober.Endpoint {
	var targets []prober.Endpoint
	for _, e := range f.config.Endpoints {
		working := filter(f.entrances(e), f.answered)
		if len(working) > 0 && f.looksShared(e) && !f.isShared(e) {
			targets = append(targets, working[0])
		}
	}
	return targets
}

// givenServerName returns the name under which the user trusts the cluster.
func (f *findings) givenServerName() string {
	e := slices.Concat(f.shared(), f.config.Endpoints)[0]
	return cmp.Or(e.ServerName, e.Address)
}
