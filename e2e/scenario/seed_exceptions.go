package scenario

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// exposure is what the faults of a seed turned out to do. Its exceptions depend on that.
type exposure struct {
	leaderFailed bool // A fault hit the member that led at that moment.
	// packetsDropped are the outages of the client's network that TCP could see. Relays hide them from it.
	packetsDropped []period
	incidents      []incident
}

type period struct{ from, to time.Time }

func (p period) contains(t time.Time) bool { return !t.Before(p.from) && !t.After(p.to) }

// recordLag is how much later than a failed call the end of its connection can be recorded.
const recordLag = 100 * time.Millisecond

func lostLeaderExceptions(p load.Play, e exposure) []Exception {
	if e.leaderFailed && p.Elections > 0 {
		return writesAtLostLeader
	}
	return nil
}

// relayExceptions apply if the TCP relay has closed the application's connection in a fault that called for
// a failover. Failed calls are excepted only if every one of them was in flight at such a moment, or if
// the connection cannot be made again.
func relayExceptions(plan draw.Plan, p load.Play) []Exception {
	closed := disconnects(plan, p, period{p.Fault, p.Ended})
	if plan.Entry != draw.Gateway || needsNoFailover(plan) || len(closed) == 0 {
		return nil
	}
	inFlight := func(call load.Record) bool {
		return slices.ContainsFunc(closed, period{call.Begin, call.End.Add(recordLag)}.contains)
	}
	losses := []judge.Loss{judge.LostWatches, judge.LostQuietWatches, judge.LostTime}
	switch {
	case plan.Obstacle.PreventsConnections():
		losses = append(losses, judge.FailedReads, judge.FailedWrites, judge.LostLeases)
	case allFailedCalls(p, inFlight):
		losses = append(losses, judge.FailedReads, judge.FailedWrites)
	}
	return except("the TCP relay fails over by closing the connection", losses...)
}

// reconnectTime is how long gRPC's default backoff can keep a client from a gateway that is back.
const reconnectTime = 2 * time.Second

// restartExceptions apply to a restart of the gateway, which the official client does not suffer. Failed calls are
// excepted only if every one of them was under way before the client could be back.
func restartExceptions(p load.Play, e exposure) []Exception {
	restarts := slices.DeleteFunc(slices.Clone(e.incidents), func(i incident) bool { return i.kind != draw.GatewayRestart })
	if len(restarts) == 0 {
		return nil
	}
	underWay := func(call load.Record) bool {
		return slices.ContainsFunc(restarts, func(i incident) bool { return call.Begin.Before(i.to.Add(reconnectTime)) && !call.End.Before(i.from) })
	}
	losses := []judge.Loss{judge.LostTime}
	if allFailedCalls(p, underWay) {
		losses = append(losses, judge.FailedReads, judge.FailedWrites)
	}
	return except("a restart of the gateway closes the connection", losses...)
}

// resetExceptions apply if a caller gave up a write while packets were dropped, which resets its connection.
// That costs nothing, unless the connection cannot be made again.
func resetExceptions(plan draw.Plan, p load.Play, e exposure) []Exception {
	resets := func(outage period) bool { return resetsConnection(plan, p, outage) }
	if !plan.Obstacle.PreventsConnections() || !slices.ContainsFunc(e.packetsDropped, resets) {
		return nil
	}
	return except("a connection is reset when a write is given up during a network outage, and no new one can be made",
		judge.FailedReads, judge.FailedWrites, judge.LostWatches, judge.LostQuietWatches, judge.LostLeases, judge.LostTime)
}

// resetsConnection reports whether the deadline of a write passed during the outage, and a connection then ended.
func resetsConnection(plan draw.Plan, p load.Play, outage period) bool {
	if plan.Entry == draw.Gateway {
		return false // The relay cannot tell a write from other bytes.
	}
	return slices.ContainsFunc(p.Apps[load.Ours], func(r load.Record) bool {
		givenUp := r.What != load.Get && strings.Contains(r.Err, context.DeadlineExceeded.Error()) && outage.contains(r.End)
		// The application does not see the gateway's connections to the members.
		return givenUp && (plan.Entry == draw.GRPCGateway || len(disconnects(plan, p, period{r.End.Add(-recordLag), outage.to.Add(recordLag)})) > 0)
	})
}

// disconnects returns the moments at which a connection of our application ended that had worked.
func disconnects(plan draw.Plan, p load.Play, during period) (moments []time.Time) {
	for _, r := range p.Apps[load.Ours] {
		refused := plan.Obstacle.PreventsConnections() && r.Begin.After(p.Fault)
		if r.What == load.Disconnected && !refused && during.contains(r.End) {
			moments = append(moments, r.End)
		}
	}
	return moments
}

// allFailedCalls reports whether every call that our application failed is explained.
func allFailedCalls(p load.Play, explained func(load.Record) bool) bool {
	return !slices.ContainsFunc(p.Apps[load.Ours], func(r load.Record) bool {
		return r.Err != "" && r.What != load.Event && r.Begin.Before(p.Ended) && !explained(r)
	})
}

func except(reason string, losses ...judge.Loss) (exceptions []Exception) {
	for _, loss := range losses {
		exceptions = append(exceptions, Exception{loss, reason})
	}
	return exceptions
}
