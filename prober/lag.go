package prober

import "time"

const (
	// minLag is how late the machine has to be run for its process to count as short of CPU.
	minLag = 20 * time.Millisecond
	// The process then gets catchUpFactor times as long, up to maxCatchUp.
	catchUpFactor, maxCatchUp = 3, time.Second
)

// lagState follows how punctually the I/O loop runs the machine.
type lagState struct {
	due          time.Time // The wake-up time of the latest output.
	catchUpUntil time.Time
}

// mayCatchUp reports whether rounds can wait for the process. Calls cannot, and a shim's report needs no patience.
func (m *machine) mayCatchUp(now time.Time) bool {
	newlyAccused := func(mem *member) bool {
		return mem.use > Unused && mem.health.state == Healthy && mem.shim.accuses(now)
	}
	return m.useInterval(m.use.highest) > 0 && !m.anyVoter(newlyAccused)
}

// awaitsCatchUp reports whether rounds stand still because this process is short of CPU. Answers and heartbeats may
// then be waiting unread, and more checks would only add to its work.
func (m *machine) awaitsCatchUp(now time.Time) bool {
	if !m.mayCatchUp(now) {
		return false
	}
	l := &m.lag
	hasJustWaited := l.due.Equal(l.catchUpUntil)
	if lag := now.Sub(l.due); lag > minLag && !hasJustWaited {
		l.catchUpUntil = now.Add(min(catchUpFactor*lag, maxCatchUp))
		if m.round != nil {
			m.round.extend(l.catchUpUntil)
		}
	}
	return now.Before(l.catchUpUntil)
}
