package gateway

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

const (
	causeTLSRelayed prober.Cause = "tls_relayed"
	causeMemberList prober.Cause = "member_list"
)

// These warnings of the gRPC mode are about what a client has done.
var (
	tlsRelayed = prober.Warning{
		Cause:  causeTLSRelayed,
		Detail: "a client has spoken TLS, so its connection was only relayed, and is closed in a failover",
		Remedy: "give the gateway --cert-file and --key-file",
	}
	plainMemberList = prober.Warning{
		Cause:  causeMemberList,
		Detail: "a client has listed the members, and bypasses the gateway if it follows their URLs",
		Remedy: "give --advertise-client-url, and then restart the clients that follow the member list",
	}
)

// relayedToBalancer is the warning for relayed connections while members share the address of a load balancer.
func relayedToBalancer(usesAdvertisedURLs bool) prober.Warning {
	w := prober.Warning{
		Cause:  discovery.CauseMembersUnreachable,
		Detail: "for relayed connections, such as WebSocket and v2: they cannot choose a member behind the load balancer, and do not fail over",
		Remedy: "give --cluster, or list every member",
	}
	if usesAdvertisedURLs {
		w.Remedy = "make each member's --advertise-client-urls reachable from here, or list every member"
	}
	return w
}

// restartTime is how long a restarted member's advertised URL can stay unused. Discovery tries it again after RestartTime
// in prober/internal/blame at the latest, and that survey takes some seconds.
const restartTime = 50 * time.Second

// balancedMembers follows how many members have no address apart from that of a load balancer.
type balancedMembers struct {
	surplus  int // How many more members than addresses there are.
	since    time.Time
	isBlamed bool // No restart explains the surplus. That holds until the surplus is gone, even if its size changes.
}

// observe takes in the current members, and reports whether they share an address for a reason that no restart explains.
func (b *balancedMembers) observe(now time.Time, members []prober.Member, usesAdvertisedURLs bool) bool {
	if surplus := len(members) - len(byEndpoint(members)); surplus != b.surplus {
		b.surplus, b.since = surplus, now
	}
	b.isBlamed = b.surplus > 0 && (b.isBlamed || !usesAdvertisedURLs || now.Sub(b.since) >= restartTime)
	return b.isBlamed
}

// lastingWarnings stay until they are withdrawn. Those about what a client has done never are, because the gateway cannot
// tell whether that client is still unprotected: one that has followed the member list never comes back.
type lastingWarnings struct {
	log    *slog.Logger
	mu     sync.Mutex
	raised []prober.Warning
}

// raise logs a warning the first time.
func (l *lastingWarnings) raise(w prober.Warning) {
	l.mu.Lock()
	isNew := !slices.Contains(l.raised, w)
	if isNew {
		l.raised = append(l.raised, w)
	}
	l.mu.Unlock()
	if isNew {
		l.log.Warn(w.Detail, "cause", w.Cause, "remedy", w.Remedy)
	}
}

// withdraw ends a warning. It is logged again if its cause returns.
func (l *lastingWarnings) withdraw(w prober.Warning) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.raised = slices.DeleteFunc(l.raised, func(raised prober.Warning) bool { return raised == w })
}

func (l *lastingWarnings) all() []prober.Warning {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.raised)
}
