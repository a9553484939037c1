package report

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// causeStreamLimit means that a connection has as many HTTP/2 streams as its member allows. gRPC then lets further calls
// wait without any error, and the member stays healthy because the checks have a connection of their own.
const causeStreamLimit prober.Cause = "stream_limit"

// streamLimitLinger is how long the warning stays after a full connection was last seen. Without it, the warning would
// disappear each time that the streams move to a new connection, which they then fill too.
const streamLimitLinger = 10 * time.Second

// streamShortage is the state of the warning [causeStreamLimit].
type streamShortage struct {
	warning  prober.Warning // It is for the first connection that was found full, or is empty.
	lastSeen time.Time      // When any connection was last found full.
}

// observe returns the warning from when a connection has no free stream until streamLimitLinger afterwards.
func (s *streamShortage) observe(statuses []conns.Status, wake *schedule.Schedule) []warn.Finding[prober.Warning] {
	for _, status := range statuses {
		if limit, reached := status.Conn.Streams.Reached(); reached {
			s.lastSeen, s.warning = wake.Now, cmp.Or(s.warning, streamLimitWarning(status.Endpoint.Address, limit))
		}
	}
	if wake.WakeIfPending(s.lastSeen.Add(streamLimitLinger)) {
		return warn.Certain(s.warning)
	}
	s.warning = prober.Warning{}
	return nil
}

func streamLimitWarning(address string, limit int64) prober.Warning {
	return prober.Warning{
		Cause:  causeStreamLimit,
		Detail: fmt.Sprintf("watches, leases and locks use all %d streams that the member at %s allows on a connection, so further calls hang", limit, address),
		Remedy: "raise etcd's --max-concurrent-streams, or upgrade etcd if it is older than 3.4.20 or 3.5.5; until then, divide the streams between more gateways or clients",
	}
}
