package report

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// CauseCannotConnect means that a member passes its checks, but that the client has no connection to it. A typical reason
// is an expired certificate, which the checks do not notice because their connections were made before.
const CauseCannotConnect prober.Cause = "cannot_connect"

// unreachableAfter is how long a client may lack a connection to a healthy member before that is reported. The member then
// shows as unhealthy, with the warning cannot_connect, or members_unreachable behind a load balancer. After a restart of the
// member, gRPC's backoff and the handshake can take almost as long.
const unreachableAfter = 3 * time.Second

// unreachableMember is a member that passes its checks while the client has no working connection to it.
type unreachableMember struct {
	conn     *inflight.Conn // It identifies the slot of the member, see [conns.Status].
	endpoint prober.Endpoint
	since    time.Time
	err      error // Why the latest attempt to connect has failed, or nil if none has.
	reported bool  // It has been unreachable for unreachableAfter, and the warning has been logged.
}

// observeReachability returns the members that are unreachable now, given those that were in the previous step. It logs a
// warning when one has been so for unreachableAfter. While the cluster has no quorum, the checks prove nothing and it returns none.
//
// The warning blames the client, so it needs a check that the member has passed since. Even an idle client makes one in that
// time, see isUnreachableButHealthy in package route. A suspect member has missed its latest check, and so is not reported
// until it passes again.
func observeReachability(previous []unreachableMember, statuses []conns.Status, snapshot *prober.Snapshot, logger *slog.Logger, wake *schedule.Schedule) (current []unreachableMember) {
	for _, s := range statuses {
		passesChecks := (s.Member == prober.Healthy || s.Member == prober.Suspect) && snapshot.Lost.IsZero()
		if s.Working || !passesChecks {
			continue
		}
		u := unreachableMember{conn: s.Conn, endpoint: s.Endpoint, since: wake.Now}
		if i := slices.IndexFunc(previous, func(p unreachableMember) bool { return p.conn == s.Conn }); i >= 0 {
			u = previous[i]
		}
		if s.Err != nil {
			u.err = s.Err
		}
		if !u.reported && s.Member == prober.Healthy && !wake.WakeIfPending(u.since.Add(unreachableAfter)) {
			u.reported = true
			Log(logger, u.warning())
		}
		current = append(current, u)
	}
	return current
}

func (u unreachableMember) warning() prober.Warning {
	if u.endpoint.Member != 0 && u.err == nil { // Connections through the load balancer succeed, but all reach other members.
		return prober.Warning{
			Cause:  discovery.CauseMembersUnreachable,
			Detail: fmt.Sprintf("the load balancer %s gives this client no connection to member %v", u.endpoint.Address, u.endpoint.Member),
			Remedy: "set the load balancer to round robin or random, or allow the members' advertised URLs (client.WithDiscovery, or --cluster for the gateway)",
		}
	}
	return prober.Warning{
		Cause:  CauseCannotConnect,
		Detail: fmt.Sprintf("the member at %s passes its checks, but this client cannot connect to it: %s", u.endpoint.Address, explainConnectError(u.err)),
		Remedy: "check the client's certificate, the name's DNS records, and firewalls or connection limits on the way",
	}
}

// closedEarly are the failures of a connection that the other side has closed without a reason, during and after the handshake.
var closedEarly = []membership.Failure{
	membership.FailureOf(errors.New("authentication handshake failed: EOF")),
	membership.FailureOf(errors.New("error reading server preface: EOF")),
}

// explainConnectError is [membership.Explain] without its advice to switch between http and https. The checks pass with the
// same scheme, so that is the right one.
func explainConnectError(err error) string {
	failure := membership.FailureOf(err)
	if slices.Contains(closedEarly, failure) {
		return "the member, or a proxy on the way, closes new connections"
	}
	return cmp.Or(failure.String(), membership.NoAnswer)
}
