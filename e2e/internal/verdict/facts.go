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
	// WarnedOfStreams is when our logs have first warned with stream_limit, in a seed with such a limit. It is otherwise zero.
	WarnedOfStreams time.Time
	// LogFindings say where our log contradicts a fault, or leaves out a call or stream that was lost.
	LogFindings []string

	// Plan is zero in a named scenario.
	Plan draw.Plan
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

func (f Facts) hasGateway() bool { return f.Relay || f.Plan.Entry == draw.GRPCGateway }

func hitLeader(i Incident) bool { return i.HitLeader }

func ofKind(kinds ...draw.Kind) func(Incident) bool {
	return func(i Incident) bool { return slices.Contains(kinds, i.Kind) }
}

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

// disconnected reports whether a connection of our application ended between two moments after the fault.
func (t trial) disconnected(from, to time.Time) bool {
	run, period := habit.Period{From: t.play.Fault, To: t.play.Ended}, habit.Period{From: from, To: to.Add(recordLag)}
	return slices.ContainsFunc(t.ours(), func(r load.Record) bool {
		return r.What == load.Disconnected && run.Overlaps(r.End, r.End) && period.Overlaps(r.End, r.End)
	})
}

func errorOf(l loss.Loss) string {
	if l.What == load.QuietEnded {
		return l.Value
	}
	return l.Err
}

// says reports whether a loss came with one of the errors. Records keep only their text.
func says(l loss.Loss, errs ...error) bool {
	return slices.ContainsFunc(errs, func(err error) bool { return strings.Contains(errorOf(l), err.Error()) })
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
