package picker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// CauseCannotConnect means that a member passes its checks, but that the client has no connection to it.
// Checks and shims keep theirs for long, so they do not notice that a certificate has expired.
const CauseCannotConnect prober.Cause = "cannot_connect"

// unreachableAfter leaves a member that has just returned the time for gRPC's backoff and a handshake.
const unreachableAfter = 3 * time.Second

// reachability tracks for how long a slot has had no connection to a healthy member.
type reachability struct {
	since    time.Time // Zero while it has one, or the member is not healthy.
	failure  error     // Of the latest attempt to connect, or nil.
	reported bool
}

// observeReachability logs a slot that has become unreachable.
func (e *endpointSet) observeReachability(now time.Time, snapshot *prober.Snapshot, wake *schedule.Schedule) {
	for _, s := range e.slots {
		connected := s.isUsable(e.adoption.offered) && !s.liveness.unresponsive
		if state := s.health(snapshot).State; connected || (state != prober.Healthy && state != prober.Suspect) || !snapshot.Lost.IsZero() {
			s.reach = reachability{}
			continue
		}
		if s.reach.since.IsZero() {
			s.reach.since = now
		}
		if s.state.ConnectivityState == connectivity.TransientFailure {
			_, s.reach.failure = s.state.Picker.Pick(balancer.PickInfo{})
		}
		if !s.reach.reported && !wake.WakeIfPending(s.reach.since.Add(unreachableAfter)) {
			s.reach.reported = true
			logWarning(e.config.logger, s.reachWarning())
		}
	}
}

func (s *slot) reachWarning() prober.Warning {
	if s.endpoint.Member != 0 && s.reach.failure == nil {
		return prober.Warning{
			Cause:  discovery.CauseMembersUnreachable,
			Detail: fmt.Sprintf("the load balancer %s gives this client no connection to member %v", s.endpoint.Address, s.endpoint.Member),
			Remedy: "let it balance round robin or at random, or allow the members' advertised URLs (client.WithDiscovery)",
		}
	}
	return prober.Warning{
		Cause:  CauseCannotConnect,
		Detail: fmt.Sprintf("the member at %s passes its checks, but this client cannot connect to it: %s", s.endpoint.Address, cmp.Or(membership.Explain(s.reach.failure), membership.NoAnswer)),
		Remedy: "check the client's certificate, the name's DNS records, and firewalls or connection limits on the way",
	}
}

// clientView returns the snapshot as it concerns this client: a member that it cannot reach is unhealthy,
// and there is one warning per cause.
func (e *endpointSet) clientView(view prober.Snapshot, found *discovery.Result) *prober.Snapshot {
	all := slices.Concat(changedClientv3(e.config.broken), found.Warnings, view.Warnings, e.shortage.warnings)
	if e.adoption.foreign != 0 {
		all = slices.Insert(all, 0, e.adoption.warning())
	}
	view.Members = slices.Clone(view.Members)
	for _, s := range e.slots {
		if i := slices.IndexFunc(view.Members, s.leadsTo); i >= 0 && s.reach.reported {
			warning, m := s.reachWarning(), &view.Members[i]
			m.State, m.Since, m.Reason = prober.Unhealthy, s.reach.since, warning.Detail
			all = append(all, warning)
		}
	}
	view.Warnings = discovery.MergeWarnings(all)
	return &view
}
