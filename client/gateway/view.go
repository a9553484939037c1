package gateway

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// view is what the gateway knows about the cluster at one moment. It is immutable.
type view struct {
	members   []prober.Member
	shared    []string // Given endpoints that may lead to any member. They are the relay's last resort.
	warnings  []prober.Warning
	quorum    bool // Some member passes its checks.
	given     seeds.List
	incidents *incident.Log
	// hasProblem is set if discovery has found one whose warning waits for a restart to end.
	hasProblem bool
}

// withWarnings adds those warnings whose cause v lacks.
func (v view) withWarnings(more []prober.Warning) view {
	v.warnings = discovery.MergeWarnings(v.warnings, more)
	return v
}

// forRelay returns what the relay needs of v.
func (v view) forRelay() relay.View {
	endpoints := v.given.Endpoints()
	for _, m := range v.members {
		endpoints = append(endpoints, prober.Endpoint{Address: m.Endpoint, ServerName: cmp.Or(m.ServerName, m.Endpoint)})
	}
	serverNames := make(map[string]string)
	for _, e := range endpoints {
		serverNames[e.Address] = e.ServerName
	}
	members := byEndpoint(v.members)
	isOfMember := func(address string) bool {
		return slices.ContainsFunc(members, func(m prober.Member) bool { return m.Endpoint == address })
	}
	return relay.View{
		Members: members, Shared: slices.DeleteFunc(slices.Clone(v.shared), isOfMember),
		First: v.given[0].Address(), Shares: v.given.Shares(endpoints), ServerNames: serverNames, Incidents: v.incidents,
	}
}

// byEndpoint merges the members behind a load balancer into one whose state is unknown. The picker keeps a connection to
// each of them, but the relay can neither choose among them nor tell which one it has reached.
// Relayed connections to that endpoint therefore stay in a failover, and the gateway warns of it ([relayedToBalancer]).
func byEndpoint(members []prober.Member) (merged []prober.Member) {
	for _, m := range members {
		if i := slices.IndexFunc(merged, func(other prober.Member) bool { return other.Endpoint == m.Endpoint }); i >= 0 {
			merged[i] = prober.Member{Endpoint: m.Endpoint, State: prober.Unknown}
		} else {
			merged = append(merged, m)
		}
	}
	return merged
}

// settled reports whether waiting would not improve the choice of a member. After a restart all
// clients arrive at once, and they stay where they are sent first.
//
// The first clients thus wait, for at most startupWait, until discovery has found the members behind a single endpoint
// and, with --prefer leader, until the leader is known.
func (v view) settled(prefer Prefer) bool {
	switch {
	case len(v.warnings) > 0, v.hasProblem:
		return true
	case len(v.members) < 2:
		return false // Discovery will either find more or a problem.
	}
	return prefer != Leader || slices.ContainsFunc(v.members, func(m prober.Member) bool { return m.Leads && m.State == prober.Healthy })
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
