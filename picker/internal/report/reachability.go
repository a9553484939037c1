package report

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// CauseCannotConnect means that a member passes its checks, but that the client has no connection to it. A typical reason
// is an expired certificate, which the checks do not notice because their connections were made before.
const CauseCannotConnect prober.Cause = "cannot_connect"

// unreachableAfter is how long a client may lack a connection to a healthy member before it shows the member as
// unhealthy. After a restart of the member, gRPC's backoff and the handshake can take almost as long.
const unreachableAfter = 3 * time.Second

// unreachableMember is a member that has not been ejected, but to which the client has no working connection.
type unreachableMember struct {
	conn     *inflight.Conn // It identifies the slot of the member, see [conns.Status].
	endpoint prober.Endpoint
	since    time.Time // When that was first so, but no earlier than the end of the latest outage. It is zero during one.
	err      error     // Why the latest attempt to connect has failed, or nil if none has.
	shown    bool      // It has been unreachable for unreachableAfter, and shows as unhealthy.
}

// observeReachability returns the members that are unreachable now, given those that were in the previous step. While the
// cluster has no quorum, the checks prove nothing. A suspect member has missed its latest check, and so is not shown yet.
//
// A fallback connection is left out, because it stands for no member. Behind a load balancer it has the address of them all,
// and it stops working whenever the one that it has reached is lost.
func observeReachability(previous []unreachableMember, statuses []conns.Status, snapshot *prober.Snapshot, wake *schedule.Schedule) (current []unreachableMember) {
	for _, s := range statuses {
		passesChecks := s.Member == prober.Healthy || s.Member == prober.Suspect
		if s.Working || s.Fallback || !passesChecks {
			continue
		}
		u := unreachableMember{conn: s.Conn, endpoint: s.Endpoint}
		if i := slices.IndexFunc(previous, func(p unreachableMember) bool { return p.conn == s.Conn }); i >= 0 {
			u = previous[i]
		}
		u.err = cmp.Or(s.Err, u.err)
		if snapshot.Lost.IsZero() {
			u.since = cmp.Or(u.since, wake.Now)
			u.shown = u.shown || s.Member == prober.Healthy && !wake.WakeIfPending(u.since.Add(unreachableAfter))
		} else {
			u.since, u.shown = time.Time{}, false
		}
		current = append(current, u)
	}
	return current
}

// finding normally waits for a restart to end. A load balancer omits a member that stops or is not ready, DNS can give its old
// address, and its latest check may predate its stop.
func (u unreachableMember) finding(mode discovery.Mode) warn.Finding[prober.Warning] {
	f := warn.Finding[prober.Warning]{Warning: u.warning(mode), Key: fmt.Sprint(u.endpoint), Wait: warn.RestartTime}
	if !u.shown {
		f.Wait = warn.Undecided
	} else if membership.Diagnose(u.err).RejectedByTLS {
		f.Wait = 0
	}
	return f
}

func (u unreachableMember) warning(mode discovery.Mode) prober.Warning {
	if u.endpoint.Member != 0 && u.err == nil { // Connections through the load balancer succeed, but all reach other members.
		remedy := "set the load balancer to round robin or random, or allow the members' advertised URLs (client.WithDiscovery, or --cluster for the gateway)"
		if mode == discovery.Always {
			remedy = "set the load balancer to round robin or random, or make each member's --advertise-client-urls reachable from here"
		}
		return prober.Warning{
			Cause:  discovery.CauseMembersUnreachable,
			Detail: fmt.Sprintf("the load balancer %s gives this client no connection to member %v", u.endpoint.Address, u.endpoint.Member),
			Remedy: remedy,
		}
	}
	return prober.Warning{
		Cause:  CauseCannotConnect,
		Detail: fmt.Sprintf("the member at %s passes its checks, but this client cannot connect to it: %s", u.endpoint.Address, cmp.Or(membership.FailureOf(u.err).AfterSuccess().String(), membership.NoAnswer)),
		Remedy: "check the client's certificate, the name's DNS records, and firewalls or connection limits on the way",
	}
}
