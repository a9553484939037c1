package relay

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/prober"
)

// Prefer says where new connections go while several members are healthy. It has the values of the flag --prefer.
type Prefer string

// What can be preferred.
const (
	Any    Prefer = "any"
	First  Prefer = "first"
	Leader Prefer = "leader"
)

// rank orders members by how likely they are to serve a client. Lower is better.
type rank int

const (
	rankHealthy  rank = iota
	rankDraining      // It has quorum, but may be stopped at any moment.
	rankUndecided
	rankEjected
)

func rankOf(m prober.Member) rank {
	switch {
	case m.State == prober.Healthy:
		return rankHealthy
	case m.Draining:
		return rankDraining
	case m.State == prober.Unhealthy, m.State == prober.Excluded, m.State == stateGone:
		return rankEjected
	}
	return rankUndecided
}

// outranked reports whether connections should leave a member of the given rank. That helps only
// if a better member is known to have quorum.
func outranked(r rank, members []prober.Member) bool {
	return r != rankUndecided && slices.ContainsFunc(members, func(m prober.Member) bool {
		return rankOf(m) < r && rankOf(m) <= rankDraining
	})
}

// usable returns the members that new connections may go to.
func usable(members []prober.Member) []prober.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m prober.Member) bool { return outranked(rankOf(m), members) })
}

// zeroWeight gives a record of weight 0 the very small chance that the RFC asks for.
const zeroWeight = 0.01

// order decides in which order members are tried. Its maps are keyed by endpoint.
type order struct {
	prefer Prefer
	first  string
	retry  time.Duration  // How long a member that could not be dialled comes last.
	random func() float64 // Uniform in [0, 1).

	shares          map[string]seeds.Share
	badCertificates badCertificates      // These come last of all: a failed dial leads to the next member, but a failed handshake does not.
	load            map[string]int       // Connections, including those being dialled.
	failed          map[string]time.Time // The latest dial, if it failed.

	// retries is how many of the next connections go round robin among the equally preferred members: one for each brief
	// TLS connection. A member that clients reject has the fewest connections, and would otherwise get every retry. This
	// covers the causes that an inspection of the certificates cannot see, such as a client that dials an IP address in
	// front of the gateway, or a member that refuses the certificates of clients.
	retries  int
	turn     int // How many connections have been placed.
	lastTurn map[string]int
}

// usage is lowest for the member that is due for a connection. That is normally the one with the fewest connections for its
// SRV weight. While o.retries is positive, it is the one whose last turn is longest ago, weighted likewise. [Relay.finish]
// adds one retry for each TLS connection that ends within briefConnection.
func (o *order) usage(endpoint string) float64 {
	weight := max(float64(o.shares[endpoint].Weight), zeroWeight)
	// The random fraction breaks ties, so that many gateways with one client each spread as well.
	if o.retries > 0 {
		return -(float64(o.turn-o.lastTurn[endpoint]) + o.random()) * weight
	}
	return (float64(o.load[endpoint]) + o.random()) / weight
}

// sort returns the members in the order in which a new connection tries them. Each criterion only breaks the ties of
// those before it: a good certificate, no failed dial within --retry-delay, the rank, --prefer, the priority of the SRV
// record, and the usage. So a draining member that has a quorum gets clients when no member is healthy.
func (o *order) sort(now time.Time, members []prober.Member) []prober.Member {
	usage := make(map[string]float64, len(members))
	for _, m := range members {
		usage[m.Endpoint] = o.usage(m.Endpoint)
	}
	return slices.SortedFunc(slices.Values(members), func(a, b prober.Member) int {
		return cmp.Or(
			trueFirst(o.badCertificates[a.Endpoint] == "", o.badCertificates[b.Endpoint] == ""),
			trueFirst(!o.failedWithin(o.retry, now, a.Endpoint), !o.failedWithin(o.retry, now, b.Endpoint)),
			cmp.Compare(rankOf(a), rankOf(b)),
			trueFirst(o.prefers(a), o.prefers(b)),
			cmp.Compare(o.shares[a.Endpoint].Priority, o.shares[b.Endpoint].Priority),
			cmp.Compare(usage[a.Endpoint], usage[b.Endpoint]),
		)
	})
}

func (o *order) prefers(m prober.Member) bool {
	return o.prefer == Leader && m.Leads || o.prefer == First && m.Endpoint == o.first
}

func (o *order) failedWithin(period time.Duration, now time.Time, endpoint string) bool {
	failed, ok := o.failed[endpoint]
	return ok && now.Sub(failed) < period
}

// place adds one connection to the load of an endpoint.
func (o *order) place(endpoint string) {
	o.load[endpoint]++
	o.turn++
	o.lastTurn[endpoint], o.retries = o.turn, max(o.retries-1, 0)
}

// release takes one connection off the load of an endpoint.
func (o *order) release(endpoint string) {
	if o.load[endpoint]--; o.load[endpoint] == 0 {
		delete(o.load, endpoint)
	}
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
