package picker

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// causeStreamLimit means that calls wait because a connection has as many streams as its member allows.
const causeStreamLimit prober.Cause = "stream_limit"

// streamLimitMemory keeps the warning up while the streams move to a new connection, which they fill too.
const streamLimitMemory = 10 * time.Second

// streamShortage is the state of the warning [causeStreamLimit].
type streamShortage struct {
	warnings []prober.Warning // One, or none.
	lastSeen time.Time
}

// observeStreamLimits warns of a connection without a free stream. Its member stays healthy, because the checks have
// a connection of their own.
func (e *endpointSet) observeStreamLimits(now time.Time, wake *schedule.Schedule) {
	for _, s := range e.slots {
		limit, reached := s.conn.Streams.Reached()
		if !reached {
			continue
		}
		e.shortage.lastSeen = now
		if e.shortage.warnings == nil {
			e.shortage.warnings = []prober.Warning{streamLimitWarning(s.endpoint.Address, limit)}
			logWarning(e.config.logger, e.shortage.warnings[0])
		}
	}
	if !wake.WakeIfPending(e.shortage.lastSeen.Add(streamLimitMemory)) {
		e.shortage.warnings = nil
	}
}

func streamLimitWarning(address string, limit int64) prober.Warning {
	return prober.Warning{
		Cause:  causeStreamLimit,
		Detail: fmt.Sprintf("watches, leases and locks use all %d streams that the member at %s allows on a connection, so further calls hang", limit, address),
		Remedy: "raise etcd's --max-concurrent-streams, or upgrade etcd if it is older than 3.4.20 or 3.5.5; until then, divide the streams between more gateways or clients",
	}
}
