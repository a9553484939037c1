package report

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// causeStreamLimit means that a connection has reached its [inflight.StreamCap], or would after the loss of one member. Once
// all have, further streams wait without any error. The members stay healthy, because the checks have connections of their own.
// The gateway gets there only if it cannot open further groups of connections. It then fills all alike, so the first stands for them.
const causeStreamLimit prober.Cause = "stream_limit"

const streamLimitRemedy = "raise the limit of concurrent HTTP/2 streams in a proxy before the members (nginx: http2_max_concurrent_streams, " +
	"HAProxy: tune.h2.max-concurrent-streams) or in etcd (--max-concurrent-streams, or an upgrade if it is older than 3.4.20 or 3.5.5); " +
	"until then, divide the streams between more gateways or clients"

const (
	// streamLimitLinger is how long a warning stays after its shortage was last seen. Without it, the warning would
	// disappear each time that the streams move to a new connection, which they then fill too.
	streamLimitLinger = 10 * time.Second
	// recurringLinger replaces it for a lack of reserve that has come back within this time. That lack hinders no call, so a
	// load can cross the threshold all day, and each crossing would be logged.
	recurringLinger = 5 * time.Minute
	// streamCountInterval is how often the streams are counted while a connection is half used. Below that, the other
	// connections have room for its streams.
	streamCountInterval = time.Second
)

// streamUsage is that of one connection.
type streamUsage struct {
	address     string
	held, limit int64 // A limit of zero means none.
	isReserve   bool  // See [isReserve].
}

func (u streamUsage) capacity() int64  { return inflight.StreamCap(u.limit) }
func (u streamUsage) isFull() bool     { return u.limit > 0 && u.held >= u.capacity() }
func (u streamUsage) isHalfUsed() bool { return u.limit > 0 && 2*u.held >= u.limit }

func streamUsageOf(statuses []conns.Status, snapshot *prober.Snapshot) (usages []streamUsage) {
	for _, status := range statuses {
		held, limit := status.Conn.Streams.Usage()
		usages = append(usages, streamUsage{address: status.Endpoint.Address, held: held, limit: limit, isReserve: isReserve(status, snapshot)})
	}
	return usages
}

// isReserve reports whether a connection has a member of its own that can take streams. One that is ejected or drains
// counts too, because it is the lost member that the warning reckons with.
func isReserve(status conns.Status, snapshot *prober.Snapshot) bool {
	i := conns.IndexOfMember(snapshot.Members, status.Endpoint)
	if i < 0 || status.Fallback {
		return false
	}
	member := snapshot.Members[i]
	switch member.State {
	case prober.Excluded:
		return member.Draining
	case prober.Unhealthy:
		return member.ID != 0 // One that has never answered may have been removed long ago.
	}
	return true
}

// streamShortage is the state of the warning [causeStreamLimit].
type streamShortage struct {
	full, tight lingeringWarning
	// tightSince is since when the loss of one member would fill the others. It is zero while it would not.
	tightSince time.Time
	// isRecurring says that the latest warning of that has begun soon after the end of the one before.
	isRecurring bool
}

// observe returns the warning for a full connection, followed by that for a lack of reserve. Each is logged when it begins.
func (s *streamShortage) observe(usages []streamUsage, wake *schedule.Schedule) []warn.Finding[prober.Warning] {
	if slices.ContainsFunc(usages, streamUsage.isHalfUsed) {
		wake.WakeIfPending(wake.Now.Add(streamCountInterval))
	}
	if i := slices.IndexFunc(usages, streamUsage.isFull); i >= 0 {
		s.full.renew(wake.Now, streamLimitLinger, fullWarning(usages[i]))
	}
	s.observeReserve(wake.Now, usages)
	return append(s.full.findings("full", wake), s.tight.findings("no reserve", wake)...)
}

// observeReserve wants two counts that agree, because a stream that is moving counts at two members.
func (s *streamShortage) observeReserve(now time.Time, usages []streamUsage) {
	var total, members int64
	for _, u := range usages {
		total += u.held
		if u.isReserve {
			members++
		}
	}
	survivors := members - 1
	wouldBeFull := func(u streamUsage) bool { return u.isReserve && u.limit > 0 && total >= survivors*u.capacity() }
	i := slices.IndexFunc(usages, wouldBeFull)
	if i < 0 || survivors == 0 {
		s.tightSince = time.Time{}
		return
	}
	s.tightSince = cmp.Or(s.tightSince, now)
	if now.Sub(s.tightSince) >= streamCountInterval {
		s.renewTight(now, tightWarning(usages[i], total))
	}
}

func (s *streamShortage) renewTight(now time.Time, w prober.Warning) {
	if s.tight.hasEnded(now) {
		s.isRecurring = now.Sub(s.tight.ends) < recurringLinger
	}
	linger := streamLimitLinger
	if s.isRecurring {
		linger = recurringLinger
	}
	s.tight.renew(now, linger, w)
}

// lingeringWarning keeps the wording with which it began, for as long as it is renewed before it ends.
type lingeringWarning struct {
	warning prober.Warning
	ends    time.Time
}

func (l *lingeringWarning) hasEnded(now time.Time) bool { return !now.Before(l.ends) }

func (l *lingeringWarning) renew(now time.Time, linger time.Duration, w prober.Warning) {
	if l.hasEnded(now) {
		l.warning = w
	}
	l.ends = now.Add(linger)
}

func (l *lingeringWarning) findings(key string, wake *schedule.Schedule) []warn.Finding[prober.Warning] {
	if !wake.WakeIfPending(l.ends) {
		return nil
	}
	return []warn.Finding[prober.Warning]{{Warning: l.warning, Key: key}}
}

// consequence says what happens if the connections are full.
func (u streamUsage) consequence() string {
	if u.capacity() == u.limit {
		return "further streams wait and calls hang"
	}
	return "further streams wait"
}

func fullWarning(u streamUsage) prober.Warning {
	return prober.Warning{
		Cause: causeStreamLimit,
		Detail: fmt.Sprintf("watches, leases and locks use %d of the %d streams that the member or proxy at %s allows on a connection, so %s unless another member has room",
			u.capacity(), u.limit, u.address, u.consequence()),
		Remedy: streamLimitRemedy,
	}
}

func tightWarning(u streamUsage, total int64) prober.Warning {
	return prober.Warning{
		Cause: causeStreamLimit,
		Detail: fmt.Sprintf("watches, leases and locks use %d streams, and the member or proxy at %s allows %d on a connection, so %s if one member is lost",
			total, u.address, u.limit, u.consequence()),
		Remedy: streamLimitRemedy,
	}
}
