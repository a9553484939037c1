package verdict

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// This file holds a seed to the section "Failover" of docs/guarantees.md: while its conditions are met, nothing is lost.

var (
	// memberLosses are the faults that the guarantees are about.
	memberLosses = []draw.Kind{draw.Stall, draw.StallInTurn, draw.Partition, draw.Restart, draw.Snapshot, draw.RestartAndLead, draw.Drain}
	// harmlessEvents take no member and no connection away.
	harmlessEvents = []draw.Kind{draw.UsersChange, draw.PasswordReset, draw.LeaderMove}
)

// HasFailoverGuarantees reports whether a seed begins with the loss of a member, under the conditions of the guarantees.
func HasFailoverGuarantees(p draw.Plan) bool {
	first := slices.IndexFunc(p.Faults, func(f draw.Fault) bool { return !slices.Contains(harmlessEvents, f.Kind) })
	keepsQuorum, isRelayed := p.Members > 1, p.Entry == draw.Gateway
	return keepsQuorum && !isRelayed && first >= 0 && slices.Contains(memberLosses, p.Faults[first].Kind)
}

// guaranteedPeriod lasts until the first fault that the guarantees do not cover.
func (t trial) guaranteedPeriod() habit.Period {
	hasLostMember := false
	for _, i := range t.Incidents {
		if slices.Contains(harmlessEvents, i.Kind) {
			continue
		}
		// Without new connections, a member that was lost may not be reached again.
		othersAreReachable := !hasLostMember || !t.Plan.Obstacle.PreventsConnections()
		if !slices.Contains(memberLosses, i.Kind) || !othersAreReachable {
			return habit.Period{From: t.play.Fault, To: i.From}
		}
		hasLostMember = true
	}
	return habit.Period{From: t.play.Fault, To: t.play.Ended}
}

// proviso is a case in which docs/guarantees.md itself allows a loss. To add one, that page has to promise less.
type proviso struct {
	words   string // They stand on that page.
	applies func(trial, loss.Loss) bool
}

var provisos = []proviso{
	{"The library or gateway has found all members and the leader before the fault", trial.isOfNewClient},
	{"no [warning](reference.md#warning-causes) applies to your client", trial.wasWarnedOf},
	{"The call's deadline outlasts the failover", trial.hadNoTimeToFailOver},
	{"its token and permissions are still valid", trial.lacksCredentials},
	{"A watch can rarely end if another watch of its stream has lost its permission", trial.endedWithARefusedWatch},
	{"A call that requires a leader, as with `WithRequireLeader`, can still fail during an election", trial.requiredLeaderInElection},
	{"Losing the leader can fail the writes in flight, and those that begin", trial.isWriteAtLostLeader},
	{"can need 2 s if the leader is slow", trial.isWriteAtSlowLeader},
	{"followers have to forward them", trial.isForwardedWrite},
	{"has not been compacted", trial.resumedFromCompactedRevision},
	{"if its remaining TTL outlasts the failover", trial.hadNoTimeToRenew},
}

// brokenFailoverGuarantees returns the losses that the guarantees rule out.
func (t trial) brokenFailoverGuarantees() (broken []loss.Loss) {
	if !HasFailoverGuarantees(t.Plan) {
		return nil
	}
	app := slices.Clone(t.ours())
	t.markDisplaced(app)
	guaranteed := t.guaranteedPeriod()
	for _, l := range loss.All(app, t.play) {
		if l.What == load.QuietOpened {
			l.End = t.play.Ended // It has been silent until then.
		}
		isAllowed := slices.ContainsFunc(provisos, func(p proviso) bool { return p.applies(t, l) })
		if isSubject(l) && guaranteed.Overlaps(l.End, l.End) && !isAllowed {
			broken = append(broken, l)
		}
	}
	return append(broken, t.missedFailovers(guaranteed)...)
}

// missedFailovers returns the reads and watches that have hung while other members served, however they have ended. A shorter
// delay is left to the comparison with the release.
func (t trial) missedFailovers(guaranteed habit.Period) (missed []loss.Loss) {
	for _, wait := range measure.Waits(t.ours(), t.play) {
		l := loss.Loss{Kind: loss.Time, Record: wait}
		period, limit := habit.Period{From: l.Begin, To: l.End}.Within(guaranteed), t.longestFailover(l)
		hasHung := period.Length() > limit && t.servedIn(period) > limit
		if hasHung && t.couldHaveMoved(l) && !t.wasWarnedOf(l) {
			missed = append(missed, l)
		}
	}
	return missed
}

// longestFailover allows more after the loss of the leader, whose election makes the checks patient for a while.
func (t trial) longestFailover(wait loss.Loss) time.Duration {
	margin := Patience
	if t.during(wait, hitLeader, t.electionTime()) {
		margin = t.Plan.Timers.Scale(Patience)
	}
	return t.failoverTime() + t.Plan.App.CheckInterval + margin
}

// couldHaveMoved reports whether another member would have ended the wait of a read or a watch.
func (t trial) couldHaveMoved(wait loss.Loss) bool {
	if !isOf(wait, habit.Watch, habit.StubWatch) {
		return isOf(wait, habit.Get, habit.StubGet)
	}
	// The busy key is written through one member, and stays the same while that has its turn.
	hadNoEvents := wait.Key == load.BusyKey && t.during(wait, ofKind(draw.StallInTurn), 0)
	return !hadNoEvents && !t.hasOutlivedTokens(wait.End)
}

// isSubject is false for the losses in which no call to etcd has failed. A contender for the mutex of Go's concurrency package
// can time out behind another's key. And a worker that asks a lagging member for the revision just written gets a correct answer.
func isSubject(l loss.Loss) bool {
	waitedForMutex := l.Is(loss.Locks) && isOf(l, habit.Mutex) && timedOut(l)
	readTooEarly := isOf(l, habit.Rereader, habit.StubRereader) && says(l, rpctypes.ErrFutureRev)
	return !waitedForMutex && !readTooEarly
}

func (t trial) describeBroken(broken []loss.Loss) string {
	first := broken[0]
	return fmt.Sprintf("%d losses although a failover is guaranteed; the first is among the %s: %s's %s from %+.3fs to %+.3fs: %s",
		len(broken), first.Kind, first.Worker, first.What, first.Begin.Sub(t.play.Fault).Seconds(), first.End.Sub(t.play.Fault).Seconds(), errorOf(first))
}

// failoverTime is how long the client may need besides the election. The page says about half a second, for near members.
func (t trial) failoverTime() time.Duration {
	const trips = 12 // They have room for a check, a login and the calls of a contended mutex.
	return time.Second + trips*(t.Plan.Trip()+t.Plan.Lag)
}

func (t trial) isOfNewClient(l loss.Loss) bool { return isOf(l, habit.Command) && !t.hasGateway() }

func (t trial) wasWarnedOf(l loss.Loss) bool {
	return !t.WarnedOfStreams.IsZero() && l.End.After(t.WarnedOfStreams)
}

// hadNoTimeToFailOver takes etcd's default request timeout for the deadline of a call without one. That call then gets the next error.
func (t trial) hadNoTimeToFailOver(l loss.Loss) bool {
	const requestTimeout = 7 * time.Second
	call := habit.Period{From: l.Begin, To: l.End}
	hadNoDeadline := habit.IsOnStub(l.Worker) && t.Plan.Habits.Stubs.Wire.OmitsDeadline
	isOverdue := timedOut(l) || hadNoDeadline && call.Length() >= requestTimeout
	return l.IsCall() && isOverdue && t.servedIn(call) < t.failoverTime()
}

// lacksCredentials also covers the lease of a client that does not log in again.
func (t trial) lacksCredentials(l loss.Loss) bool {
	isRefused := isRefusedToken(l) || says(l, rpctypes.ErrPermissionDenied) || strings.Contains(l.Err, "the watch stream must be reopened")
	logsInOnce := habit.IsOnStub(l.Worker) && t.Plan.Habits.Stubs.Wire.Usage.Login == wire.LoginOnce
	return t.hasOutlivedTokens(l.End) && (isRefused || hidesItsError(l) || logsInOnce && showsLostLease(l))
}

// endedWithARefusedWatch covers the errors that the lost member still sends. The stream stays open there, for the watch that the
// other members refuse.
func (t trial) endedWithARefusedWatch(l loss.Loss) bool {
	exceedsReceiveLimit := strings.Contains(errorOf(l), "received message larger than max")
	return t.Plan.Obstacle == draw.PermissionRevoked && l.Is(loss.Watches, loss.QuietWatches) && exceedsReceiveLimit
}

// hasOutlivedTokens is [draw.Plan.OutlivesTokens] for what has happened until a moment.
func (t trial) hasOutlivedTokens(at time.Time) bool {
	happened := t.Plan
	happened.Faults, happened.FinalRest = nil, 0
	for _, i := range t.Incidents {
		if !i.From.After(at) {
			happened.Faults = append(happened.Faults, draw.Fault{Kind: i.Kind})
		}
	}
	mayHaveExpired := t.Plan.Rest() >= draw.TokenTTL && at.Sub(t.play.Began) >= draw.TokenTTL
	return happened.OutlivesTokens() || t.Plan.Auth && mayHaveExpired
}

// hidesItsError reports whether clientv3 has closed a watch without the error, as it does for a reader that pauses.
func hidesItsError(l loss.Loss) bool {
	return isOf(l, habit.SlowReader) && l.Err == habit.ClosedSilently
}

func (t trial) requiredLeaderInElection(l loss.Loss) bool {
	causesElection := func(i Incident) bool { return i.HitLeader || ofKind(draw.LeaderMove, draw.RestartAndLead)(i) }
	return says(l, rpctypes.ErrNoLeader) && t.during(l, causesElection, t.electionTime())
}

func (t trial) isWriteAtLostLeader(l loss.Loss) bool {
	return l.Is(loss.Writes, loss.Locks) && !t.repeatsItself(l) && t.mayHaveReachedLostLeader(l)
}

// isWriteAtSlowLeader covers the loss of a leader that has only just recovered from a stall.
func (t trial) isWriteAtSlowLeader(l loss.Loss) bool {
	losesSlowLeader := func(lost Incident) bool {
		hasJustStalled := slices.ContainsFunc(t.Incidents, func(i Incident) bool {
			since := lost.From.Sub(i.To)
			hasJustEnded := since >= 0 && since < Patience
			isSameLeader := i.HitLeader && slices.Equal(i.Members, lost.Members)
			return isSameLeader && ofKind(draw.Stall, draw.StallInTurn)(i) && hasJustEnded
		})
		return lost.HitLeader && hasJustStalled && l.Begin.Sub(lost.From) < Patience
	}
	return l.Is(loss.Writes, loss.Locks) && !t.repeatsItself(l) && t.during(l, losesSlowLeader, 0)
}

// isForwardedWrite covers a write at a lost follower, if an earlier fault has left the leader unknown or out of favour. That
// page links to the list of those cases. etcd also drops a forwarded write while the leadership moves.
func (t trial) isForwardedWrite(l loss.Loss) bool {
	losesFollower := func(i Incident) bool { return len(i.Members) > 0 && !i.HitLeader }
	forgetsToken := func(i Incident) bool {
		passesOnSimpleTokens := t.hasGateway() && t.Plan.Auth && !t.Plan.JWT
		return i.Kind == draw.RestartAndLead && passesOnSimpleTokens && l.End.After(i.To)
	}
	divertsWrites := func(i Incident) bool {
		concernsLeader := i.HitLeader || ofKind(draw.Drain, draw.LeaderMove, draw.RestartAndLead)(i)
		followsClosely := l.End.After(i.To) && l.Begin.Sub(i.To) < Patience
		return forgetsToken(i) || concernsLeader && followsClosely
	}
	isWrite := l.Is(loss.Writes, loss.Locks) && !t.repeatsItself(l)
	wasAtLostFollower := t.during(l, losesFollower, 0) && slices.ContainsFunc(t.Incidents, divertsWrites)
	wasDroppedInMove := t.during(l, ofKind(draw.LeaderMove), 0) && slices.ContainsFunc(t.Incidents, forgetsToken)
	return isWrite && (wasAtLostFollower || wasDroppedInMove)
}

// resumedFromCompactedRevision leaves out the busy watches, which have passed the revision before it is compacted. A contender
// for a mutex has a quiet watch.
func (t trial) resumedFromCompactedRevision(l loss.Loss) bool {
	isBehind := l.Is(loss.QuietWatches) || l.Is(loss.Watches, loss.Locks) && isOf(l, habit.SlowReader, habit.Mutex)
	return isBehind && (says(l, rpctypes.ErrCompacted) || hidesItsError(l)) && t.Plan.Compacted
}

// hadNoTimeToRenew also covers the calls that find such a lease gone.
func (t trial) hadNoTimeToRenew(l loss.Loss) bool {
	ttl := t.Plan.App.TTL
	if habit.IsCounted(l.Worker) {
		ttl = t.Plan.Habits.Leases.TTL
	}
	// clientv3 renews after a third of the TTL, and waits only 5 s for the first renewal. It sends renewals twice a second.
	remaining := 2 * ttl / 3
	if l.Key == habit.NeverRenewed {
		remaining = 5 * time.Second
	}
	remaining -= 500 * time.Millisecond

	return showsLostLease(l) && t.during(l, func(i Incident) bool { return t.interruptionBy(i) >= remaining }, ttl)
}

// interruptionBy is how long an incident can keep a lease from being renewed.
func (t trial) interruptionBy(i Incident) time.Duration {
	if i.HitLeader && ofKind(draw.Stall, draw.StallInTurn)(i) {
		return i.Length() + t.failoverTime() // When it continues, it revokes the leases that were renewed elsewhere.
	}
	withElection := habit.Period{From: i.From, To: i.To.Add(t.electionTime())}
	return withElection.Length() - t.servedIn(withElection) + t.failoverTime()
}
