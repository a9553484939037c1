package route

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
)

// Reach says which members a policy can ask a question that needs no quorum.
type Reach struct {
	// Connections has the picker of each connected member. An excluded member, such as a removed one, counts only while
	// it gets calls for lack of another.
	Connections []balancer.Picker
	// Connecting is true until the first attempt to connect to each member has ended.
	Connecting bool
	// Stranded is true once no member has been connected for a while, see [isStranded].
	Stranded bool
}

// ReachOf asks the policy of channel.
func ReachOf(ctx context.Context, channel grpc.ClientConnInterface) Reach {
	r := ask(ctx, channel).routes
	reach := Reach{Stranded: r.stranded}
	for _, c := range r.all {
		reach.Connecting = reach.Connecting || !c.attempted
		if c.connected() && (c.rank() < rankExcluded || slices.ContainsFunc(r.calls, c.is)) {
			reach.Connections = append(reach.Connections, c.picker)
		}
	}
	return reach
}
