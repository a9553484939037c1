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
}

func newView(snapshot *prober.Snapshot, found *discovery.Result, c Config) view {
	v := view{members: snapshot.Members, shared: addressesOf(found.Fallback), quorum: snapshot.Lost.IsZero()}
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
	return slices.ContainsFunc(v.members, func(m prober.Member) bool { return m.Endpoint == endpoint && m.State == prober.Unknown })
}

func addressesOf(endpoints []prober.Endpoint) (addresses []string) {
	for _, e := range endpoints {
		addresses = append(addresses, e.Address)
	}
	return addresses
}
