package verdict

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// checkLargeReads requires that they avoid a bad path to one member. The official client is no measure, because a third
// of its calls stay on that path.
//
// No seed draws one more limit of this kind. While a watch receives history, its bytes look like those of a large response.
// They then hold small reads at a partitioned member for about 1.5 s.
func (t trial) checkLargeReads() []string {
	failed := slices.DeleteFunc(loss.Unexcepted(t.ours(), t.play), func(l loss.Loss) bool { return !isOf(l, habit.LargeReader) })
	if len(failed) == 0 {
		return nil
	}
	return []string{t.describeFailures(failed)}
}

// hugeList is the size from which a client with a watch can lose most lists on a link that has little slack.
const hugeList = 2_000_000

// wasQueuedOnFullLink covers a list whose deadline has little room to wait for another one. Unless the links are 90 % full
// or the lists are huge, that may happen to only a fifth of the lists.
func (t trial) wasQueuedOnFullLink(l loss.Loss) bool {
	if !isOf(l, habit.Lister) || !timedOut(l) || !t.during(l, ofKind(draw.FullLinks), 0) {
		return false
	}
	links := t.Plan.Links
	if links.Percent >= 90 {
		return 3*links.ListTime > habit.ListDeadline
	}
	var lists, failed int
	for _, r := range t.ours() {
		if habit.KindOf(r.Worker) != habit.Lister || r.Begin.Before(t.play.Fault) {
			continue
		}
		lists++
		if r.Err != "" {
			failed++
		}
	}
	mayFail := lists / 5
	if t.Plan.Habits.Lists.Size > hugeList {
		mayFail = 2 * lists / 3
	}
	return 2*links.ListTime > habit.ListDeadline && failed <= mayFail
}

const (
	// firstWindow is how much gRPC lets a new connection receive in one round trip.
	firstWindow = 64 << 10
	// tripsToGrowWindow are enough for the largest list.
	tripsToGrowWindow = 10
)

// waitedForWindow covers the latency of one list for each member, from the time at which the seed has added its RTT.
func (t trial) waitedForWindow(l loss.Loss) bool {
	lists := t.Plan.Habits.Lists
	isSlowList := l.Is(loss.Latency) && isOf(l, habit.Lister)
	needsLargerWindows := lists.Size > firstWindow && t.Plan.Topology.Shared()
	if !isSlowList || !needsLargerWindows {
		return false
	}
	isEarly := l.Begin.Sub(t.Steady.From) < time.Duration(t.Plan.Members)*lists.Every
	return isEarly && l.End.Sub(l.Begin) <= tripsToGrowWindow*t.Plan.RTT+2*t.Plan.Trip()
}

const (
	// stallRecursAfter is when a stalled connection is replaced. The new one works until its first large packet.
	stallRecursAfter = 10 * time.Second
	// maxStall is how long the manual lets a stalled connection hold a call.
	maxStall = 15 * time.Second
)

// wasSentIntoStall covers a write that went to the leader before its connection was known to have stalled. It may have
// been applied, so it cannot be sent again. With a long deadline, its worker waits instead.
func (t trial) wasSentIntoStall(l loss.Loss) bool {
	if l.Is(loss.Time) {
		return slices.ContainsFunc(t.ours(), func(r load.Record) bool {
			isWrite := r.What == load.Put || r.What == load.Txn
			endsWait := isWrite && r.Worker == l.Worker && r.End.Equal(l.End)
			return endsWait && r.End.Sub(r.Begin) <= maxStall && t.isStallUnnoticed(r.Begin, r.Begin.Add(t.Plan.Trip()))
		})
	}
	return l.Is(loss.Writes, loss.Locks) && !isRefusedToken(l) && t.isStallUnnoticed(l.Begin, l.End)
}

// isStallUnnoticed reports whether the client can have taken a stalled connection to the leader for sound at some time between
// two moments.
func (t trial) isStallUnnoticed(from, to time.Time) bool {
	return slices.ContainsFunc(t.Incidents, func(i Incident) bool {
		unnoticed := habit.Period{From: i.From, To: i.From.Add(Patience)}
		again := habit.Period{From: unnoticed.From.Add(stallRecursAfter), To: unnoticed.To.Add(stallRecursAfter)}.Within(i.Period)
		isUnnoticed := unnoticed.Overlaps(from, to) || again.Length() > 0 && again.Overlaps(from, to)
		return i.Kind == draw.LargePacketsLost && i.HitLeader && isUnnoticed
	})
}

const (
	// largeHeader makes each request of a stub too large for a path that loses large packets.
	largeHeader = 1000
	// largeBurst is how many renewals together are too large for it.
	largeBurst = 40
)

// wasBehindLargeRequest covers what shares the connection to the target with the requests of such a stub, or with such a burst.
func (t trial) wasBehindLargeRequest(l loss.Loss) bool {
	isLarge := func(h wire.Header) bool { return len(h.Value) > largeHeader }
	hasLargeHeaders := t.Plan.Entry == draw.GRPCGateway && slices.ContainsFunc(t.Plan.Habits.Stubs.Wire.Headers, isLarge)
	hasLargeRequests := hasLargeHeaders || t.Plan.Habits.Leases.Count >= largeBurst
	isHeldUp := l.IsCall() && timedOut(l) || l.Is(loss.Time)
	return hasLargeRequests && isHeldUp && t.during(l, ofKind(draw.LargePacketsLost), 0)
}
