package inflight

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// A connection is busy for busyAfterCall after a call has begun, and quiet until quietAfterCall. So an
// application that calls every few seconds does not have to wake the prober each time.
const busyAfterCall, quietAfterCall = time.Second, 5 * time.Second

// usage is what a connection has carried lately.
type usage struct {
	lastCall, lastInterest time.Time
	reported               prober.Usage
}

// useOf returns what a call in flight means for its connection. Our own reads on behalf of a stream add nothing.
func useOf(r rpc.Request, isForStream bool) prober.Usage {
	awaitsAnswer := r.Repeatable() || r.Kind == rpc.Write || r.Kind == rpc.Check
	if awaitsAnswer && !isForStream {
		return prober.Busy
	}
	return prober.Quiet
}

// note calls onRise, unless that is nil, if the use has to be reported again.
func (u *usage) note(now time.Time, use prober.Usage, onRise func()) {
	if use == prober.Busy {
		u.lastCall = now
	}
	if use > u.reported && onRise != nil {
		onRise()
	}
}

// report returns the use, and schedules a step for when it falls.
func (u *usage) report(hasBusyCalls, hasAnyCalls bool, wake *schedule.Schedule) prober.Usage {
	switch {
	case wake.WakeIfPending(u.lastCall.Add(busyAfterCall)):
		u.reported = prober.Busy
	case u.reported == prober.Busy && hasBusyCalls:
		wake.WakeIfPending(wake.Now.Add(busyAfterCall))
	case hasAnyCalls || wake.WakeIfPending(schedule.Later(u.lastCall, u.lastInterest).Add(quietAfterCall)):
		u.reported = prober.Quiet
	default:
		u.reported = prober.Unused
	}
	return u.reported
}
