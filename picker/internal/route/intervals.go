package route

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/prober"
)

// Checks cost etcd CPU, and most tell nothing. A write checks for itself, and a linearizable read that is answered has
// passed a check. So a member is checked often only while something is late or broken, or while it carries what would not
// be late if it failed.

// These are the times between two checks of a member.
const (
	// everyRound is as often as the prober checks.
	everyRound = 250 * time.Millisecond
	// streamInterval is for the streams of a client that makes a few calls. They leave a lost member after about 0.3 s.
	streamInterval = time.Second / 3
	// currentInterval is for the streams of a client that makes none, and keeps the reports of health current.
	currentInterval = 500 * time.Millisecond
	// slowInterval is for a keepalive stream while another member's checks would show the loss of the leader. A late
	// renewal moves the stream by itself, but it has to leave a member without a leader before etcd ends it, after 3 s.
	// It is also for an ejected member, whose hold-down begins with its first pass.
	slowInterval = 2 * time.Second
	// callInterval is for all members while there are calls. It shows what these do not, such as an alarm.
	callInterval = 5 * time.Second
	// idleInterval is as rarely as the prober checks.
	idleInterval = 20 * time.Second
)

// Demand is what a client needs to know about the members.
type Demand struct {
	Members  []MemberUse
	Snapshot *prober.Snapshot
	// Asked is set while the application reads the states.
	Asked bool
	// FollowsQuorum is set for the gateway, whose /health has to know when an outage began.
	FollowsQuorum  bool
	StallTolerance time.Duration // Zero is the default.
}

// MemberUse is the use of a connection, and a member that it may lead to.
type MemberUse struct {
	inflight.Use
	Endpoint prober.Endpoint
	State    prober.State
}

// Intervals returns the arguments for [prober.Handle.SetIntervals].
func (d Demand) Intervals() (all time.Duration, members map[prober.Endpoint]time.Duration) {
	all, members = d.commonInterval(), make(map[prober.Endpoint]time.Duration)
	for _, m := range d.Members {
		if earlier, listed := members[m.Endpoint]; !listed || d.ownInterval(m) < earlier {
			members[m.Endpoint] = d.ownInterval(m)
		}
	}
	if d.FollowsQuorum && !d.any(hasStream) {
		if i := slices.IndexFunc(d.Members, func(m MemberUse) bool { return m.State == prober.Healthy }); i >= 0 {
			members[d.Members[i].Endpoint] = min(members[d.Members[i].Endpoint], currentInterval)
		} else {
			all = min(all, currentInterval)
		}
	}
	return all, members
}

// commonInterval is for every member, because a call can move to any.
func (d Demand) commonInterval() time.Duration {
	hasCalls := d.any(isCalled)
	switch {
	case d.any(isLate), d.any(readsLocally), hasCalls && d.awaitsVerdict():
		return everyRound
	case d.Asked:
		return currentInterval
	case hasCalls:
		return callInterval
	}
	return idleInterval
}

// awaitsVerdict reports whether the next round may change where calls go. The prober asks for the leader only after a
// check, and etcd refuses that during the client's login. If the leader stays unknown, a warning ends the wait.
func (d Demand) awaitsVerdict() bool {
	s := d.Snapshot
	awaitsLeader := s.Leader.ID == 0 && len(s.Warnings) == 0
	return !s.Lost.IsZero() || awaitsLeader || d.any(func(m MemberUse) bool { return m.State == prober.Suspect })
}

// ownInterval is for what one member carries.
func (d Demand) ownInterval(m MemberUse) time.Duration {
	hasCalls := d.any(isCalled)
	switch {
	case m.Unchecked, m.Waits && d.any(isBusy):
		return everyRound
	case hasCalls && m.State == prober.Unhealthy:
		return everyRound // It is to get calls again as soon as it has recovered.
	case m.Waits && hasCalls:
		return streamInterval
	case m.Waits, m.Renews && !d.any(waits):
		return d.quietInterval()
	case m.Renews, m.State == prober.Unhealthy:
		return max(slowInterval, d.quietInterval())
	}
	return idleInterval
}

// quietInterval is for the streams of a client without calls. A higher stall tolerance lengthens it in proportion.
func (d Demand) quietInterval() time.Duration {
	return time.Duration(float64(currentInterval) * max(1, float64(d.StallTolerance)/float64(prober.DefaultStallTolerance)))
}

func (d Demand) any(matches func(MemberUse) bool) bool {
	return slices.ContainsFunc(d.Members, matches)
}

func isCalled(m MemberUse) bool     { return m.Called }
func isBusy(m MemberUse) bool       { return m.Busy }
func isLate(m MemberUse) bool       { return m.Late }
func readsLocally(m MemberUse) bool { return m.ReadsLocally }
func waits(m MemberUse) bool        { return m.Waits }
func hasStream(m MemberUse) bool    { return m.Waits || m.Renews }
