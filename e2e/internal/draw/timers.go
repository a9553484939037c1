package draw

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

const (
	// installerElectionTimeout is what Kubespray, k3s and many Patroni clusters set.
	installerElectionTimeout = 5 * time.Second
	// maxScaledFault saves CPU time. It outlasts the shorter TTL, and the five election timeouts within which a member
	// without a quorum ends the streams that require a leader.
	maxScaledFault = 8 * installerElectionTimeout
)

// drawTimers gives some seeds the timers that installers set. It scales the faults, most of which would otherwise end
// before an election, and the TTL, which has to outlast one. Deadlines stay, because few applications know etcd's timers.
func (p *Plan) drawTimers(seed uint) {
	if !chance(seed, "installer election timeout", 0.15) {
		return
	}
	p.Timers = habit.Timers{
		ElectionTimeout:   installerElectionTimeout,
		HeartbeatInterval: choose(seed, "heartbeat interval", weights[time.Duration]{250 * ms: 1, 500 * ms: 1, 1000 * ms: 1}),
	}
	p.App.TTL = p.Timers.Scale(p.App.TTL)
	p.Habits.Leases.TTL = p.Timers.Scale(p.Habits.Leases.TTL)
	for i, f := range p.Faults {
		if f.Kind.scalesWithTimers() {
			p.Faults[i].For = p.scaledLength(f.For)
		}
	}
}

// scaledLength avoids a fault that is exactly as long as the deadline, as the unscaled lengths do. There, a few
// milliseconds would decide which application's calls time out.
func (p Plan) scaledLength(unscaled time.Duration) time.Duration {
	length := min(p.Timers.Scale(unscaled), maxScaledFault)
	if length == p.App.Deadline {
		return length + time.Second
	}
	return length
}

// scalesWithTimers is false for the events whose length has nothing to do with an election.
func (k Kind) scalesWithTimers() bool {
	return !slices.Contains([]Kind{GatewayRestart, NATForgets, NarrowLink, LargePacketsLost, FullDatabase, CorruptAlarm, SlowDisks, Outage, FullLinks}, k)
}
