package prober

import (
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
)

const (
	// minLag is how late the machine has to be run for its process to count as short of CPU.
	minLag = 20 * time.Millisecond
	// The process then gets catchUpFactor times as long, up to maxCatchUp.
	catchUpFactor, maxCatchUp = 3, time.Second
	// Waits are catchUpSpacing apart, so that a process which is always busy still finds a failure soon. They are not
	// during startPeriod, when a whole fleet may be connecting, or while the shims show that there is a fleet.
	catchUpSpacing, startPeriod = 5 * time.Second, 10 * time.Second
)

// lagState follows how punctually the I/O loop runs the machine.
type lagState struct {
	began        time.Time
	due          time.Time // The wake-up time of the latest output.
	catchUpUntil time.Time
}

// mayCatchUp reports whether rounds can wait for the process. Calls cannot, and a shim's report needs no patience.
func (m *machine) mayCatchUp(now time.Time) bool {
	accused := func(mem *member) bool {
		return mem.use > Unused && mem.health.state != Unhealthy && mem.shim.present(now) && !mem.shim.quorum
	}
	return m.useInterval(m.use.highest) > 0 && !m.anyVoter(accused)
}

// mayBeginCatchUp reports whether a wait begins if the machine is late for its wake-up time. Lateness after a
// wait starts no new one, or rounds would never run.
func (m *machine) mayBeginCatchUp(now time.Time) bool {
	l, spacing := m.lag, catchUpSpacing
	if l.due.Sub(l.began) < startPeriod || m.crowdInterval(now) > healthsvc.ShortestInterval {
		spacing = 0
	}
	return l.due.Sub(l.catchUpUntil) > spacing && m.mayCatchUp(now)
}

func (m *machine) noteLag(now time.Time) {
	if lag := now.Sub(m.lag.due); lag > minLag && m.mayBeginCatchUp(now) {
		m.lag.catchUpUntil = now.Add(min(catchUpFactor*lag, maxCatchUp))
	}
}

// awaitsCatchUp reports whether rounds stand still because this process is short of CPU. Answers and heartbeats may
// then be waiting unread, and more checks would only add to its work.
func (m *machine) awaitsCatchUp(now time.Time) bool {
	return now.Before(m.lag.catchUpUntil) && m.mayCatchUp(now)
}
