package forward

import (
	"context"

	"github.com/quorumwise/quorumwise/prober/incident"
)

// These are the reasons for which the server itself ends a call or stream. The picker reports all others.
const (
	tooManyCalls incident.Reason = "too_many_calls"
	halfClosed   incident.Reason = "half_closed"
)

func init() {
	incident.Declare(incident.Ended, incident.OtherCall, tooManyCalls)
	incident.Declare(incident.Ended, incident.WatchStream, halfClosed)
}

// noteEnd counts a call or stream that a limit has ended. That is the client's doing and no incident of the cluster, so it
// needs no incident log. A client that nears [MaxCalls] has a warning of its own.
func (c *Config) noteEnd(ctx context.Context, kind incident.Kind, reason incident.Reason) {
	incident.Count(incident.Event{Action: incident.Ended, Kind: kind, Reason: reason})
	c.Log.Debug("a call or stream is ended at a limit", "kind", kind, "reason", reason, "client", connectionOf(ctx).remote.String())
}
