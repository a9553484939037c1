package route

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// A client on a connection to one member never sees time go back. We spread its calls over members that lag each
// other, so we remember which has shown the newest revision. What must not be older goes there.

// memberAhead returns the member that has shown the newest revision or has answered a write, or nil if the others have had
// [inflight.MaxLag] to catch up. This needs no knowledge of the leader. A leader that misses its checks counts only for
// firstSilence after its response, so a slow one keeps these reads and a lost one does not.
//
// It applies to the reads that have [rpc.Request.AtNewest].
func (r *routes) memberAhead(now time.Time, seen *inflight.Sighting) *candidate {
	if seen == nil || now.Sub(seen.At) >= inflight.MaxLag {
		return nil
	}
	showed := func(c candidate) bool { return c.conn == seen.Conn }
	if i := slices.IndexFunc(r.leaders, showed); i >= 0 && now.Sub(seen.At) < firstSilence {
		return &r.leaders[i]
	}
	if i := slices.IndexFunc(r.calls, showed); i >= 0 && !leaderMayBeLost(r.snapshot) {
		return &r.calls[i]
	}
	return nil
}
