package verdict

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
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

// wasQueuedOnFullLink covers a list whose deadline has little room to wait for another one. Unless the links are 90 % full,
// that may happen to only a fifth of the lists.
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
	return 2*links.ListTime > habit.ListDeadline && 5*failed <= lists
}

// stallRecursAfter is when a stalled connection is replaced. The new one works until its first large packet.
const stallRecursAfter = 10 * time.Second

// wasSentIntoStall covers a write that went to the leader before its connection was known to have stalled. It may have
// been applied, so it cannot be sent again.
func (t trial) wasSentIntoStall(l loss.Loss) bool {
	return l.Is(loss.Writes, loss.Locks) && !isRefusedToken(l) && slices.ContainsFunc(t.Incidents, func(i Incident) bool {
		unnoticed := habit.Period{From: i.From, To: i.From.Add(Patience)}
		again := habit.Period{From: unnoticed.From.Add(stallRecursAfter), To: unnoticed.To.Add(stallRecursAfter)}.Within(i.Period)
		isUnnoticed := unnoticed.Overlaps(l.Begin, l.End) || again.Length() > 0 && again.Overlaps(l.Begin, l.End)
		return i.Kind == draw.LargePacketsLost && i.HitLeader && isUnnoticed
	})
}

// largeHeader makes each request of a stub too large for a path that loses large packets.
const largeHeader = 1000

// wasBehindLargeRequest covers what shares the gateway's connection to the target with the requests of such a stub.
func (t trial) wasBehindLargeRequest(l loss.Loss) bool {
	isLarge := func(h wire.Header) bool { return len(h.Value) > largeHeader }
	hasLargeRequests := t.Plan.Entry == draw.GRPCGateway && slices.ContainsFunc(t.Plan.Habits.Stubs.Wire.Headers, isLarge)
	isHeldUp := l.IsCall() && timedOut(l) || l.Is(loss.Time)
	return hasLargeRequests && isHeldUp && t.during(l, ofKind(draw.LargePacketsLost), 0)
}
