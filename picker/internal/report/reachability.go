package report

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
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

const (
	// unreachableAfter is how long a client may lack a connection to a healthy member before it shows the member as
	// unhealthy. After a restart of the member, gRPC's backoff and the handshake can take almost as long.
	unreachableAfter = 3 * time.Second
	// restartTime is how long a restart can explain that, see RestartTime in prober/internal/blame. A load balancer omits a
	// member that stops or is not ready, DNS can give its old address, and its latest check may predate its stop.
	restartTime = 40 * time.Second
)

// unreachableMember is a member that has not been ejected, but to which the client has no working connection.
type unreachableMember struct {
	conn     *inflight.Conn // It identifies the slot of the member, see [conns.Status].
	endpoint prober.Endpoint
	began    time.Time // When that was first so.
	since    time.Time // The same, but no earlier than the end of the latest outage. It is zero during one.
	err      error     // Why the latest attempt to connect has failed, or nil if none has.
	shown    bool      // It has been unreachable for unreachableAfter, and shows as unhealthy.
	blamed   bool      // No restart explains it, and the warning has been logged.
}

// observeReachability returns the members that are unreachable now, given those that were in the previous step. It logs the
// warning cannot_connect, or members_unreachable behind a load balancer, when no restart explains that any more.
func observeReachability(previous []unreachableMember, statuses []conns.Status, snapshot *prober.Snapshot, mode discovery.Mode, logger *slog.Logger, wake *schedule.Schedule) (current []unreachableMember) {
	for _, s := range statuses {
		passesChecks := s.Member == prober.Healthy || s.Member == prober.Suspect
		if s.Working || !passesChecks {
			continue
		}
		u := unreachableMember{conn: s.Conn, endpoint: s.Endpoint, began: wake.Now}
		if i := slices.IndexFunc(previous, func(p unreachableMember) bool { return p.conn == s.Conn }); i >= 0 {
			u = previous[i]
		}
		next := u.next(s, snapshot.Lost.IsZero(), wake)
		if next.blamed && !u.blamed {
			Log(logger, next.warning(mode))
		}
		current = append(current, next)
	}
	return current
}

// next returns the record after another step without a connection. While the cluster has no quorum, the checks prove
// nothing. A suspect member has missed its latest check, and so is not reported until it passes again.
func (u unreachableMember) next(s conns.Status, hasQuorum bool, wake *schedule.Schedule) unreachableMember {
	if !hasQuorum {
		return unreachableMember{conn: u.conn, endpoint: u.endpoint, began: u.began}
	}
	u.since = cmp.Or(u.since, wake.Now)
	if s.Err != nil {
		u.err = s.Err
	}
	if s.Member == prober.Healthy && !wake.WakeIfPending(u.since.Add(unreachableAfter)) {
		u.shown = true
		u.blamed = u.blamed || isRefusedByTLS(u.err) || !wake.WakeIfPending(u.began.Add(restartTime))
	}
	return u
}

// isRefusedByTLS reports whether either side has rejected the handshake, which no restart explains. gRPC keeps only its text.
func isRefusedByTLS(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "tls: ") || strings.Contains(err.Error(), "x509: "))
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
