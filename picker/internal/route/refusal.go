package route

import (
	"cmp"
	"slices"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober"
)

// untried returns the best member that has not refused, or nil. A call also tries those that are suspect or
// drain, as one of them may be the last to accept it. A stream would leave them again at once.
func (r *routes) untried(request rpc.Request, refusers inflight.Refusers) *candidate {
	var best *candidate
	wouldLeave := request.Reopenable() || request.Moves
	for i := range r.all {
		c := &r.all[i]
		usable := slices.ContainsFunc(r.calls, c.is) || !wouldLeave && c.mayStillAnswer()
		isBetter := best == nil || c.rank() < best.rank()
		if usable && isBetter && !slices.Contains(refusers, c.conn) {
			best = c
		}
	}
	return best
}

func (c candidate) mayStillAnswer() bool {
	return c.connected() && (c.health.State == prober.Suspect || c.health.Draining)
}

// avoidRefusers replaces the usual choice if that member has refused the call. A stuck stream returns to its own member last.
func (r *routes) avoidRefusers(c *inflight.Call, usual *candidate) *candidate {
	if !slices.Contains(c.Refusers, usual.conn) {
		return usual
	}
	unwanted := c.Refusers
	if c.Stream != nil && c.Stream.Elsewhere {
		unwanted = append(slices.Clip(unwanted), c.Stream.Replaces)
	}
	return cmp.Or(r.untried(c.Request, unwanted), r.untried(c.Request, c.Refusers), usual)
}
