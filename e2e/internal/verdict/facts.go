package verdict

import (
	"context"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Facts are what the harness knows about an attempt, and the records do not show.
type Facts struct {
	Simulated bool // Time was virtual, so the load of the machine had no effect.
	Relay     bool // Our application was behind the gateway's TCP relay.
	Contended bool // The lock of the standard workload was always contended.
	Unaimed   bool // The scenario does not say whether its fault hits the leader.
	Incidents []Incident
	Transfers []Transfer
	// FalseWarnings are the lines of our logs that blame a correct set-up.
	FalseWarnings []string
	// LogFindings say where our log contradicts a fault, or leaves out a call or stream that was lost.
	LogFindings []string

	// Only a seed has these.
	Plan   draw.Plan
	Target uint64 // It is the ID of the member that the faults were aimed at.
	// Steady is when latencies are compared, if the plan is scaled.
	Steady habit.Period
	// Revocation is when the permission for one watch was taken away, if the plan has that obstacle.
	Revocation habit.Period
	// PacketsDropped are the outages of the client's network that TCP could see. Relays hide them from it.
	PacketsDropped []habit.Period
}

// Incident is a fault as it has happened. A named scenario has one, without a kind.
type Incident struct {
	Kind         draw.Kind
	Members      []uint64 // The IDs of those that it singled out. A stall in turn is an incident for each member.
	HitLeader    bool     // A member that it made fail led at that moment.
	habit.Period          // From its injection until it was healed.
}

// Transfer is a time in which the leader has handed its role to another member.
type Transfer struct {
	habit.Period
	Stopping bool // The leader was shutting down, and had already closed its client port.
}

func (f Facts) isSeed() bool { return len(f.Plan.Faults) > 0 }

func (f Facts) hasGateway() bool { return f.Relay || f.Plan.Entry == draw.GRPCGateway }

func hitLeader(i Incident) bool { return i.HitLeader }

func ofKind(kinds ...draw.Kind) func(Incident) bool {
	return func(i Incident) bool { return slices.Contains(kinds, i.Kind) }
}

// forever is an aftermath that outlasts every run.
const forever = 1000 * time.Hour

// during reports whether a loss was under way during a matching incident, or in its aftermath.
func (f Facts) during(l loss.Loss, matches func(Incident) bool, aftermath time.Duration) bool {
	return slices.ContainsFunc(f.Incidents, func(i Incident) bool { return matches(i) && i.Overlaps(l.Begin.Add(-aftermath), l.End) })
}

// judgedFrom is when waits and lost leases begin to count.
func (t trial) judgedFrom() time.Time {
	if t.Apart {
		return t.play.Healed
	}
	return t.play.Fault
}

// recordLag is how much later than a failed call the end of its connection can be recorded.
const recordLag = 100 * time.Millisecond

// disconnected reports whether a connection of our application that had worked ended between two moments after the fault.
func (t trial) disconnected(from, to time.Time) bool {
	run, period := habit.Period{From: t.play.Fault, To: t.play.Ended}, habit.Period{From: from, To: to.Add(recordLag)}
	return slices.ContainsFunc(t.ours(), func(r load.Record) bool {
		if r.What != load.Disconnected {
			return false
		}
		refused := t.Plan.Obstacle.PreventsConnections() && r.Begin.After(t.play.Fault)
		return !refused && run.Overlaps(r.End, r.End) && period.Overlaps(r.End, r.End)
	})
}

// says reports whether a loss came with one of the errors. Records keep only their text.
func says(l loss.Loss, errs ...error) bool {
	text := l.Err
	if l.What == load.QuietEnded {
		text = l.Value
	}
	return slices.ContainsFunc(errs, func(err error) bool { return strings.Contains(text, err.Error()) })
}

func timedOut(l loss.Loss) bool { return says(l, context.DeadlineExceeded, rpctypes.ErrTimeout) }

func isRefusedToken(l loss.Loss) bool {
	return says(l, rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision)
}

func isOf(l loss.Loss, workers ...habit.Kind) bool {
	return slices.Contains(workers, habit.KindOf(l.Worker))
}

func showsLostLease(l loss.Loss) bool {
	return l.Is(loss.Leases) || says(l, rpctypes.ErrLeaseNotFound, concurrency.ErrSessionExpired, concurrency.ErrElectionNotLeader)
}

func overlapsOutage(l loss.Loss, p load.Play) bool {
	return slices.ContainsFunc(judge.Leaderless(p), func(outage [2]time.Time) bool {
		return habit.Period{From: outage[0], To: outage[1]}.Overlaps(l.Begin, l.End)
	})
}

// restedIn is how much of a period the application was told to make no call.
func restedIn(app []load.Record, p habit.Period) (sum time.Duration) {
	for _, r := range app {
		if r.What == habit.Rested {
			sum += habit.Period{From: r.Begin, To: r.End}.Within(p).Length()
		}
	}
	return sum
}

// impairsAll reports whether no member can serve a client, because all stall or are down, or the client's network is gone.
func impairsAll(i Incident) bool {
	return i.Kind == draw.StallAll || i.Kind == draw.Outage || i.Kind == draw.NetworkGone
}

// allImpairedIn is how much of a period no member could serve a client.
func (f Facts) allImpairedIn(p habit.Period) (sum time.Duration) {
	for _, i := range f.Incidents {
		if impairsAll(i) {
			sum += i.Within(p).Length()
		}
	}
	return sum
}
