package route

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

const (
	// Watches are spread again between spreadAfter and spreadAfter+spreadJitter after a member has
	// returned. By then it has caught up, and the clients do not all log in at the same moment.
	spreadAfter  = 15 * time.Second
	spreadJitter = 30 * time.Second
)

// spreading moves the watch streams that were placed while a member was missing. Each is placed
// again among all members, which evens out the load without any coordination between clients. That happens spreadAfter plus
// a random part of spreadJitter after the latest return of a member.
type spreading struct {
	jitter  time.Duration // this client's share of spreadJitter
	members int           // how many were available at the last step
	due     time.Time
}

// observe restarts the wait whenever a member returns. A single missed check is no absence.
func (s spreading) observe(now time.Time, all []candidate) spreading {
	available := len(filter(all, func(c candidate) bool {
		return c.connected() && (c.rank() == rankUsable || c.health.State == prober.Suspect)
	}))
	if available > s.members {
		s.due = now.Add(spreadAfter + s.jitter)
	}
	s.members = available
	return s
}

// concerns reports whether a stream should be placed again, given how many members take watches now.
func (s spreading) concerns(c inflight.CallState, choices int, wake *schedule.Schedule) bool {
	return c.Kind == rpc.Watch && c.Choices < choices && c.Routed.Before(s.due) && !wake.WakeIfPending(s.due)
}
