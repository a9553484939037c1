package discovery

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
)

// These limits bound the work of a survey, whatever DNS and members answer.
const (
	maxRecords    = 16 // addresses per name
	maxMembers    = 16 // voting members; etcd recommends at most seven
	maxURLs       = 4  // client URLs per member
	maxTargets    = 64 // addresses per step
	lookupTimeout = 20 * time.Second
)

const (
	// contactAttempts is how many connections an address gets to produce its first answer.
	contactAttempts = 3
	// sharingSamples is how many equal answers show that an address is one member's. A random
	// balancer of three members passes for a member once in 177,000 surveys.
	sharingSamples = 12
	// pinAttempts is how many connections through a load balancer look for the remaining members.
	pinAttempts = 24
)

// surveyor runs the steps of one survey. Each step asks addresses concurrently, and then adds their
// answers to the findings, which choose the addresses of the next step.
type surveyor struct {
	asker *asker
	found *findings
}

// survey finds out who answers at the endpoints and at the addresses that they lead to. If the
// first answers agree with an earlier survey, it returns that one. The earlier survey may be nil.
func survey(ctx context.Context, c Config, previous plan, earlier *findings) *findings {
	f := newFindings(c, previous)
	s := surveyor{asker: &asker{config: c, cluster: previous.cluster}, found: f}
	s.contact(ctx, c.Endpoints)
	s.resolve(ctx)
	if earlier != nil && f.agreesWith(earlier) {
		return earlier
	}
	f.previous = previous.restrictedTo(f.isOnPath)
	s.contact(ctx, append(f.recordsOf(c.Endpoints...), f.previous.directRoutes()...))
	s.collect(ctx, f.possiblyMoved(), sharingSamples)
	if f.clusterWasReplaced() {
		return survey(ctx, c, plan{}, nil)
	}
	s.collect(ctx, f.possiblyShared(), sharingSamples)
	s.ruleOutProxies(ctx)
	if !f.wantsMembers() {
		return f
	}
	s.asker.cluster = f.cluster()
	s.contactAdvertised(ctx)
	s.collect(ctx, f.recordsToConfirm(), sharingSamples)
	s.searchBalancers(ctx)
	return f
}

// step visits the targets concurrently and records what they answered.
func (s surveyor) step(targets []prober.Endpoint, visit func(prober.Endpoint) site) {
	targets = sortedEndpoints(targets[:min(len(targets), maxTargets)])
	for i, found := range concurrently(targets, visit) {
		s.found.record(targets[i].Address, found)
	}
}

func concurrently[T any](targets []prober.Endpoint, visit func(prober.Endpoint) T) []T {
	results := make([]T, len(targets))
	var visits errgroup.Group
	visits.SetLimit(maxTargets)
	for i, target := range targets {
		visits.Go(func() error {
			results[i] = visit(target)
			return nil
		})
	}
	_ = visits.Wait() // No visit returns an error.
	return results
}

func atLeast(n int) func([]answer) bool {
	return func(answers []answer) bool { return len(answers) >= n }
}

// contact gets one answer from each target that has not been asked yet.
func (s surveyor) contact(ctx context.Context, targets []prober.Endpoint) {
	s.step(s.found.unvisited(targets), func(target prober.Endpoint) site {
		return s.asker.sample(ctx, target, s.asker.identifyAndList, contactAttempts, atLeast(1))
	})
}

// collect brings the answers of each target up to n.
func (s surveyor) collect(ctx context.Context, targets []prober.Endpoint, n int) {
	s.step(targets, func(target prober.Endpoint) site {
		missing := n - len(s.found.sites[target.Address].answers)
		return s.asker.sample(ctx, target, identify, 2*n, atLeast(missing))
	})
}

// resolve looks up the names of the given endpoints.
func (s surveyor) resolve(ctx context.Context) {
	lookup := s.found.config.LookupHost
	if lookup == nil {
		if !s.asker.usesTCP.Load() {
			return
		}
		lookup = net.DefaultResolver.LookupHost
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	given := s.found.config.Endpoints
	results := concurrently(given, func(e prober.Endpoint) []string {
		host, port, err := net.SplitHostPort(e.Address)
		if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil || isSocket(e.Address) {
			return nil
		}
		if endpoint.Proxy(ctx, e.Address) != nil {
			return nil // The proxy resolves the name, and may know other addresses for it than we do.
		}
		hosts, _ := lookup(ctx, host) // The dialer reports a name that does not resolve.
		var addresses []string
		for _, host := range hosts {
			addresses = append(addresses, net.JoinHostPort(host, port))
		}
		return addresses
	})
	for i, addresses := range results {
		s.found.setRecords(given[i], addresses)
	}
}

// ruleOutProxies tests the endpoints that newly appear to be shared. An endpoint is a gRPC proxy if proxyCalls calls on one
// connection reach more than one member, see [detectProxy]. It then does not count as shared, so discovery does not bypass
// it by default: it may add a namespace to every key.
func (s surveyor) ruleOutProxies(ctx context.Context) {
	s.step(s.found.possibleProxies(), func(target prober.Endpoint) site {
		found := s.asker.sample(ctx, target, detectProxy, sharingSamples, atLeast(1))
		found.proxyTested = len(found.answers) > 0
		return found
	})
}

// contactAdvertised tries the client URLs of the members that have no address of their own yet. It
// verifies the certificate against the member's name, and then against the given endpoint's.
func (s surveyor) contactAdvertised(ctx context.Context) {
	givenName := s.found.givenServerName()
	s.step(s.found.advertisedToTry(), func(target prober.Endpoint) site {
		found := s.asker.sample(ctx, target, identify, 1, atLeast(1))
		if len(found.answers) > 0 || found.problem.TimedOut() || !s.found.config.usesTLS() {
			return found
		}
		target.ServerName = givenName
		return s.asker.sample(ctx, target, identify, 1, atLeast(1))
	})
}

// searchBalancers dials the load balancers until every member without an address has answered.
func (s surveyor) searchBalancers(ctx context.Context) {
	missing, attempts := s.found.membersToSearch(), pinAttempts
	if s.found.previous.inUse() || len(responders(s.found.answersAt(s.found.shared()...))) < 2 {
		attempts /= 4 // The search repeats for as long as a member is down, or sessions have affinity.
	}
	s.step(s.found.balancers(), func(target prober.Endpoint) site {
		return s.asker.sample(ctx, target, identify, attempts, func(answers []answer) bool {
			if len(s.found.roster()) == 0 {
				return false // Without the member list, any number of members may be missing.
			}
			seen := responders(answers)
			return !slices.ContainsFunc(missing, func(id membership.ID) bool { return !slices.Contains(seen, id) })
		})
	})
}
