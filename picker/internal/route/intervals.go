package route

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/prober"
)

// A check costs etcd as much CPU as any linearizable read, and most checks tell nothing new. The gate checks before a write, and a
// linearizable read that is answered has passed a check itself. So a member is checked often only while something is late
// or broken, or while it carries something, such as a watch, that would not show its failure by being late.

// These are the times between two checks of a member.
const (
	// everyRound is as often as the prober checks.
	everyRound = 250 * time.Millisecond
	// streamInterval is for the streams of a client that makes a few calls. They leave a lost member after about 0.3 s.
	streamInterval = time.Second / 3
	// currentInterval is for the streams of a client that makes none, and keeps the reports of health current.
	currentInterval = 500 * time.Millisecond
	// slowInterval is for a keepalive stream at a follower, while another member is checked. A late
	// renewal moves the stream by itself, but it has to leave a member without a leader before etcd ends it, after 3 s.
	// It is also for an ejected member, whose hold-down begins with its first pass, and for a disconnected one, which may
	// have stopped.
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
	// CheckInterval is the application's choice for the checks that only look for a silent failure: those for a stream, and
	// the gateway's for its /health. It is zero if the application has made none.
	CheckInterval time.Duration
}

// MemberUse is the use of a connection, and a member that it may lead to.
type MemberUse struct {
	inflight.Use
	Endpoint prober.Endpoint
	State    prober.State
	Leads    bool
	// Disconnected is set while the client has no working connection to the member.
	Disconnected bool
}

// Intervals returns the arguments for [prober.Handle.SetIntervals]. Each member is checked at the shorter of
// [Demand.commonInterval] and [Demand.ownInterval]. A client "has calls" if it has made one in the last 5 s, and is "busy"
// if a connection has had two within 0.9 s, see [inflight.Use].
//
// Unless it has a stream anyway, the gateway also has one healthy member checked at currentInterval, or at
// [Demand.CheckInterval]. As a TCP relay it has no picker, and has all members checked alike.
func (d Demand) Intervals() (all time.Duration, members map[prober.Endpoint]time.Duration) {
	all, members = d.commonInterval(), make(map[prober.Endpoint]time.Duration)
	for _, m := range d.Members {
		interval := d.ownInterval(m)
		if isUnreachableButHealthy(m) {
			interval = min(interval, slowInterval)
		}
		if earlier, listed := members[m.Endpoint]; !listed || interval < earlier {
			members[m.Endpoint] = interval
		}
	}
	if d.FollowsQuorum && !d.any(hasStream) {
		interval := cmp.Or(d.CheckInterval, currentInterval)
		if i := slices.IndexFunc(d.Members, func(m MemberUse) bool { return m.State == prober.Healthy }); i >= 0 {
			members[d.Members[i].Endpoint] = min(members[d.Members[i].Endpoint], interval)
		} else {
			all = min(all, interval)
		}
	}
	return all, members
}

// commonInterval returns the interval for all members, because a call can move to any of them. It is everyRound while a
// call is late, for a second after a serializable read, and while a client with calls awaits a verdict. It is
// currentInterval while the application reads the client's health. Otherwise it is callInterval if the client has calls,
// and idleInterval if it has none.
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

// ownInterval returns the interval that one member needs for what its connection carries:
//
//   - A read that needs no quorum, or a write that skips its check, calls for everyRound for the next 5 s. A member that is
//     cut off answers such a read at once, and such a write relies on the prober.
//   - A watch, another stream or a long call is silent whether or not its member works. It calls for
//     [Demand.waitInterval].
//   - A keepalive stream calls for quietInterval, because a partitioned leader still answers renewals. But the checks of any
//     member show its loss. So beside a watch, it calls for nothing at the leader, and for slowInterval at a follower. If
//     the application has chosen a check interval, it goes without that too, and package reopen moves it when etcd ends it.
//   - An ejected member is checked in every round if the client has calls, and otherwise at slowInterval.
func (d Demand) ownInterval(m MemberUse) time.Duration {
	switch {
	case m.Unchecked:
		return everyRound
	case d.any(isCalled) && m.State == prober.Unhealthy:
		return everyRound // It is to get calls again as soon as it has recovered.
	case m.Waits:
		return d.waitInterval()
	case m.Renews && !d.any(waits):
		return d.quietInterval()
	case m.Renews && !m.Leads && d.CheckInterval == 0, m.State == prober.Unhealthy:
		return max(slowInterval, d.quietInterval())
	}
	return idleInterval
}

// waitInterval is for a member with a stream or a long call. By default, the busier a client is, the sooner it notices.
func (d Demand) waitInterval() time.Duration {
	switch {
	case d.CheckInterval != 0:
		return d.CheckInterval
	case d.any(isBusy):
		return everyRound
	case d.any(isCalled):
		return streamInterval
	}
	return d.quietInterval()
}

// quietInterval is for the streams of a client without calls. By default, a higher stall tolerance lengthens it in proportion.
func (d Demand) quietInterval() time.Duration {
	factor := max(1, float64(d.StallTolerance)/float64(prober.DefaultStallTolerance))
	return cmp.Or(d.CheckInterval, time.Duration(factor*float64(currentInterval)))
}

// isUnreachableButHealthy reports whether the client's connection contradicts the member's latest check. Only further checks
// tell whether the member has stopped, or whether the fault is on the client's side and needs a warning.
func isUnreachableButHealthy(m MemberUse) bool { return m.Disconnected && m.State == prober.Healthy }

func (d Demand) any(matches func(MemberUse) bool) bool {
	return slices.ContainsFunc(d.Members, matches)
}

func isCalled(m MemberUse) bool     { return m.Called }
func isBusy(m MemberUse) bool       { return m.Busy }
func isLate(m MemberUse) bool       { return m.Late }
func readsLocally(m MemberUse) bool { return m.ReadsLocally }
func waits(m MemberUse) bool        { return m.Waits }
func hasStream(m MemberUse) bool    { return m.Waits || m.Renews }
