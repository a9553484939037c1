package send

import (
	"context"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// A member forgets simple tokens when it restarts, and lets them expire by itself. It checks the token before it
// does anything else, so what it has refused can try each other member once.

// logsInByItself reports whether the gateway's client is a clientv3 that has a password. It is told of a refusal at once: it
// logs in and repeats the call, and all members know its new token.
func logsInByItself(ctx context.Context, caller Caller) bool {
	return compat.IsForwardedClientv3(ctx) && caller.CanLogIn() && caller.UserOf(token.Of(ctx)) != ""
}

// findOtherMember is for a call that [result.needsOtherMember]. It returns the members that have
// refused it so far, and whether another one is left for the next attempt.
//
// It sends a read ahead of a write. The token has more often expired than been lost, and at a member that fails just
// then, the write would end with an unknown outcome instead of the refusal.
func findOtherMember(ctx context.Context, refused *inflight.Call, quorumRead func(*inflight.Call) error) (_ inflight.Refusers, found bool) {
	refusers, tryAnother := refused.Refused(refused.Refusers)
	for tryAnother && refused.Mutates() {
		c := inflight.NewCall(ctx, rpc.Request{Kind: rpc.Read})
		c.Refusers = refusers
		err := quorumRead(c)
		c.End(nil)
		if err == nil || rpc.PassedQuorumRead(err) && token.FaultOf(err.Error()) == token.NotAtFault {
			break
		}
		refusers, tryAnother = c.Refused(refusers)
	}
	return refusers, tryAnother
}
