package gateway

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
	"github.com/quorumwise/quorumwise/prober/warn"
)

const causeMemberList prober.Cause = "member_list"

// plainMemberList never ends, because a client that has followed the member list does not come back.
func plainMemberList(client string) prober.Warning {
	return prober.Warning{
		Cause:  causeMemberList,
		Detail: fmt.Sprintf("the client at %s has listed the members, and bypasses the gateway if it follows their URLs", client),
		Remedy: "if a client follows the member list, give --advertise-client-url, and then restart that client",
	}
}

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

// advertisedURLWait is how long a restarted member's advertised URL can stay unused. Discovery tries it again after
// [warn.RestartTime] at the latest, and that survey takes some seconds.
const advertisedURLWait = warn.RestartTime + 10*time.Second

// findings returns what the gRPC mode has to warn of, besides the picker's warnings.
func (m *grpcMode) findings(members []prober.Member) (all []warn.Finding[prober.Warning]) {
	if mismatch := m.tlsMismatch.Load(); mismatch != nil && !m.wasConnected.Load() {
		all = append(all, warn.Certain(*mismatch)...)
	}
	if client := m.memberListClient.Load(); client != nil {
		all = append(all, warn.Certain(plainMemberList(*client))...)
	}
	surplus := len(members) - len(byEndpoint(members)) // So many have no address apart from that of a load balancer.
	if surplus == 0 {
		return all
	}
	balanced := warn.Finding[prober.Warning]{Warning: relayedToBalancer(m.config.Cluster), Subject: fmt.Sprint(surplus)}
	if !m.needsRelay.Load() {
		balanced.Wait = warn.Undecided
	} else if m.config.Cluster {
		balanced.Wait = advertisedURLWait
	}
	return append(all, balanced)
}
