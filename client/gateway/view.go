package gateway

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// startupWait bounds how long the first clients wait for the view to settle. That usually takes
// milliseconds, but can include a login.
const startupWait = 3 * time.Second

// view is what the gateway knows about the cluster at one moment. It is immutable.
type view struct {
	members  []prober.Member
	shared   []string // Given endpoints that lead to any member. They are the last resort.
	warnings []prober.Warning
	quorum   bool // Some member passes its checks.

	badCertificates badCertificates
	stallTolerance  time.Duration
}

func (v view) withCertificates(bad badCertificates) view {
	v.badCertificates, v.warnings = bad, discovery.MergeWarnings(v.warnings, bad.warnings())
	return v
}

func newView(snapshot *prober.Snapshot, found *discovery.Result, c Config) view {
	v := view{members: snapshot.Members, shared: addressesOf(found.Fallback), quorum: snapshot.Lost.IsZero(), stallTolerance: c.StallTolerance}
	for _, w := range discovery.MergeWarnings(found.Warnings, snapshot.Warnings) {
		if c.Prefer == Leader || !concernsLeaderRouting(w.Cause) {
			v.warnings = append(v.warnings, w)
		}
	}
	return v
}

func concernsLeaderRouting(c prober.Cause) bool {
	return c == prober.CauseLeaderUnknown || c == prober.CauseLeaderNotListed
}

// settled reports whether waiting would not improve the choice of a member. After a restart all
// clients arrive at once, and they stay where they are sent first.
func (v view) settled(prefer Prefer) bool {
	switch {
	case len(v.warnings) > 0:
		return true
	case len(v.members) == 1:
		return false // Discovery will either find more or warn.
	}
	return prefer != Leader || slices.ContainsFunc(v.members, func(m prober.Member) bool { return m.Leads && m.State == prober.Healthy })
}

// lagsBehind reports whether v has yet to find a member healthy that another view has.
func (v view) lagsBehind(other view) bool {
	return slices.ContainsFunc(other.members, func(m prober.Member) bool {
		return m.State == prober.Healthy && v.isUnjudged(m.Endpoint)
	})
}

// servesReads reports whether some member has a quorum. That includes one that drains, and those that the prober does
// not judge because the evidence conflicts.
func (v view) servesReads() bool {
	return slices.ContainsFunc(v.members, func(m prober.Member) bool {
		return m.State == prober.Healthy || v.quorum && (m.Draining || m.State == prober.Unknown)
	})
}

// outageGrace is how long the prober leaves members healthy while none has a quorum.
const outageGrace = 5 * time.Second

// judgeOnlyMember gives a state to an only endpoint, which the picker leaves unknown.
func judgeOnlyMember(now time.Time, s *prober.Snapshot, connected bool) prober.Member {
	only := s.Members[0]
	switch wasChecked := !only.Since.IsZero(); {
	case !connected:
		only.State, only.Reason = prober.Unhealthy, "there is no connection to it"
	case wasChecked && (s.Lost.IsZero() || now.Sub(s.Lost) < outageGrace):
		only.State, only.Reason = prober.Healthy, ""
	}
	return only
}

func (v view) isUnjudged(endpoint string) bool {
	i := indexOf(v.members, endpoint)
	return i >= 0 && v.members[i].State == prober.Unknown
}

// accepts reports whether a new connection may go to an endpoint.
func (v view) accepts(endpoint string) bool {
	return slices.Contains(v.shared, endpoint) || indexOf(usable(v.members), endpoint) >= 0
}

func indexOf(members []prober.Member, endpoint string) int {
	return slices.IndexFunc(members, func(m prober.Member) bool { return m.Endpoint == endpoint })
}

func addressesOf(endpoints []prober.Endpoint) (addresses []string) {
	for _, e := range endpoints {
		addresses = append(addresses, e.Address)
	}
	return addresses
}
