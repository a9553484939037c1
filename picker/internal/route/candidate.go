package route

import (
	"slices"
	"time"

	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/prober"
)

// nearWindow is how much farther than the nearest member another one may be to count as near.
const nearWindow = 5 * time.Millisecond

// StateFallback is the state of an endpoint that is not probed because several members share it.
const StateFallback prober.State = "fallback"

// candidate is one member as the pure rules see it.
type candidate struct {
	conn   *inflight.Conn
	health prober.Member
	link
}

// link is the state of the data connection to a member.
type link struct {
	picker       balancer.Picker // nil while there is no connection
	downSince    time.Time       // zero while there is one
	upSince      time.Time       // when the newest connection was made
	listedFirst  bool            // see ConnState
	stalled      bool            // see ConnState
	unresponsive bool            // see ConnState
	silent       time.Time       // when it last became unresponsive
	answered     time.Time       // see ConnState
	attempted    bool            // the first attempt to connect has ended
	failed       bool            // the latest one has failed
	distance     time.Duration   // how long the newest handshake took
}

func (l link) connected() bool { return l.picker != nil }

func (l link) isSilent() bool { return l.stalled || l.unresponsive }

func (c candidate) is(other candidate) bool { return c.conn == other.conn }

// hasQuorum reports whether the member is connected and known to work.
func (c candidate) hasQuorum() bool {
	passesChecks := c.health.State == prober.Healthy || c.health.Draining
	return passesChecks && c.connected() && !c.isSilent()
}

// mayHaveQuorum reports whether a check of the member can be answered, and would count.
func (c candidate) mayHaveQuorum() bool { return c.connected() && c.rank() <= rankFailing }

// rank orders members from best to worst. New calls go to the best rank that has a connection.
type rank int

const (
	rankUsable   rank = iota // The member is healthy or unknown.
	rankDraining             // The member has asked to be left, but still has a quorum.
	rankFallback             // A shared endpoint leads to some member, whose state is not known.
	rankFailing              // A suspect or unhealthy member still serves history, and gives etcd's own errors.
	rankSilent               // The connection answers no ping.
	rankExcluded             // An excluded member refuses calls, or gives wrong answers.
)

func (c candidate) rank() rank {
	if c.isSilent() {
		return max(c.memberRank(), rankSilent)
	}
	return c.memberRank()
}

func (c candidate) memberRank() rank {
	switch c.health.State {
	case prober.Suspect, prober.Unhealthy:
		return rankFailing
	case StateFallback:
		return rankFallback
	case prober.Excluded:
		if c.health.Draining {
			return rankDraining
		}
		return rankExcluded
	}
	return rankUsable
}

func leads(c candidate) bool { return c.health.Leads }

// filter allocates only if it has to leave some out, so its result must not be modified.
func filter(all []candidate, keep func(candidate) bool) []candidate {
	if !slices.ContainsFunc(all, func(c candidate) bool { return !keep(c) }) {
		return slices.Clip(all)
	}
	var kept []candidate
	for _, c := range all {
		if keep(c) {
			kept = append(kept, c)
		}
	}
	return kept
}

// bestRanked returns the connected members that have the best rank. New calls go to those. The constants of [rank] give
// the order. If only excluded members are connected, they get the calls as a last resort, and the caller sees their
// errors.
func bestRanked(all []candidate) []candidate {
	connected := filter(all, candidate.connected)
	best := rankExcluded
	for _, c := range connected {
		best = min(best, c.rank())
	}
	return filter(connected, func(c candidate) bool { return c.rank() == best })
}

func nearest(all []candidate) []candidate {
	return filter(all, func(c candidate) bool {
		return !slices.ContainsFunc(all, func(o candidate) bool { return c.distance > o.distance+nearWindow })
	})
}

// runningSince returns since when the cluster has certainly not been restored, or nil. A restore
// restarts every member that takes part in it, so a healthy member's connection cannot outlast one.
func runningSince(all []candidate) *time.Time {
	var since *time.Time
	for _, c := range all {
		if c.hasQuorum() && (since == nil || c.upSince.Before(*since)) {
			since = new(c.upSince)
		}
	}
	return since
}
