package verdict

import (
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"
	"google.golang.org/grpc/codes"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// exception is a documented case in which a loss in a named scenario does not count against our client. It has a manual
// or an explanation.
type exception struct {
	name Name
	// manual is how its entry begins in docs/calls.md or, for a common case, in docs/guarantees.md. A case needs such an
	// entry if it is ordinary, or if it can lose data, a lock or a lease.
	manual string
	// explanation says what happens in any other case, which takes an unusual deployment or several faults together.
	explanation string
	applies     func(trial, loss.Loss) bool
	// It also applies to the official client, whose loss would otherwise excuse all of ours.
	eitherClient bool
	// It also applies to the lock RPCs that the library and the gRPC mode repeat until their deadline. That takes a
	// cause which no repetition mends, such as a lease that is gone.
	evenIfRepeated bool
}

// Name identifies an exception in records and reports.
type Name string

// exceptions are all that there are. The first that applies to a loss names it.
var exceptions = []exception{
	{name: "the leader is lost", manual: "A write can fail when the leader is lost", applies: trial.wasAtLostLeader},
	{name: "etcd drops a write in a leader transfer", manual: "The leader hands over", applies: trial.wasDroppedInTransfer, eitherClient: true},
	{name: "the leader stalls beyond a lease's TTL", manual: "The leader freezes or defragments", applies: trial.wasRevokedByStalledLeader, evenIfRepeated: true},
	{name: "the TCP relay reconnects", manual: "The gateway's TCP relay", applies: trial.followsRelayReconnect},
	{
		name: "only a slow leader is left", applies: trial.waitedAtLoneSlowLeader,
		explanation: "While all followers are draining, every call goes to the leader. If its disk is slow, reads are slower " +
			"too, and a contended lock can wait up to twice as long as with the official client.",
	},
	{
		name: "a member does not know a new token yet", applies: trial.isLoginRace, eitherClient: true,
		explanation: "A member that has not applied a login yet rejects a watch or renewal that is opened directly after it. " +
			"The library and the gRPC mode try the other members, but the error can still arrive.",
	},
	{
		name: "the scenario declares it", applies: trial.isDeclared, evenIfRepeated: true,
		explanation: "A named scenario can except a kind of loss for its own fault, and gives the reason there.",
	},
}

const (
	// reconnectTime is how long gRPC's default backoff can keep a client from a gateway that is back.
	reconnectTime = 2 * time.Second
	// transitTime is how long a write takes to reach the leader through a follower, apart from the client's RTT.
	transitTime = 10 * time.Millisecond
)

// wasAtLostLeader covers the writes that a lost leader has not answered.
func (t trial) wasAtLostLeader(l loss.Loss) bool {
	return t.leaderWasLost() && l.Is(loss.Writes, loss.Locks) && !isRefusedToken(l) && t.mayHaveReachedLostLeader(l)
}

// leaderWasLost is false for a leader that only stalls, and so will answer. It can be lost to the clients alone.
func (t trial) leaderWasLost() bool {
	isUnreachable := t.failsOver() && !t.WritesWait
	return t.play.Elections > 0 || isUnreachable
}

// hasFailedCall reports whether a matching call of the same application has failed during a wait.
func (t trial) hasFailedCall(wait loss.Loss, matches func(loss.Loss) bool) bool {
	return slices.ContainsFunc(loss.All(t.play.Apps[t.loser], t.play), func(l loss.Loss) bool {
		return l.IsCall() && habit.Period{From: l.Begin, To: l.End}.Overlaps(wait.Begin, wait.End) && matches(l)
	})
}

// wasDroppedInTransfer covers a write that raft has dropped, and those who wait for it: its worker, or the other
// contender of its mutex.
func (t trial) wasDroppedInTransfer(l loss.Loss) bool {
	if t.isDroppedWrite(l) {
		return true
	}
	isWait := l.Is(loss.Time) || l.Is(loss.Locks) && timedOut(l)
	return isWait && t.hasFailedCall(l, func(call loss.Loss) bool {
		isHeldUp := call.Worker == l.Worker || isOf(call, habit.Mutex) && isOf(l, habit.Mutex)
		return isHeldUp && l.End.Sub(call.End) <= Patience && t.isDroppedWrite(call)
	})
}

// isDroppedWrite is false where the library or the gRPC mode can reach the leader, which refuses a write instead of
// dropping it silently. They then repeat it.
func (t trial) isDroppedWrite(l loss.Loss) bool {
	isDropped := timedOut(l) || t.Relay && says(l, raft.ErrProposalDropped)
	return l.Is(loss.Writes, loss.Locks) && isDropped && slices.ContainsFunc(t.Transfers, func(transfer Transfer) bool {
		return (t.Relay || transfer.Stopping) && transfer.Overlaps(l.Begin, l.Begin.Add(transitTime))
	})
}

// wasRevokedByStalledLeader covers the lease, and the calls that find it gone. A frozen leader revokes overdue leases when
// it resumes, and one that defragments renews none.
func (t trial) wasRevokedByStalledLeader(l loss.Loss) bool {
	return t.Revoked && showsLostLease(l) && !l.End.Before(t.play.Fault)
}

// followsRelayReconnect applies only in a fault that called for a failover.
func (t trial) followsRelayReconnect(l loss.Loss) bool {
	switch {
	case !t.Relay || t.Calm:
		return false
	case l.Is(loss.Watches, loss.QuietWatches) && cannotResume(l):
		return t.disconnected(t.play.Fault, l.End)
	case l.Is(loss.Time):
		return t.disconnected(l.Begin.Add(-reconnectTime), l.End)
	}
	return l.IsCall() && t.disconnected(l.Begin, l.End)
}

// cannotResume reports whether a watch has ended for a reason that only its creation meets, or has not come back in time.
func cannotResume(l loss.Loss) bool {
	isRefused := isRefusedToken(l) || says(l, rpctypes.ErrCompacted, rpctypes.ErrPermissionDenied, rpctypes.ErrNoLeader)
	isTooLarge := strings.Contains(l.Err+l.Value, codes.ResourceExhausted.String())
	return isRefused || isTooLarge || l.What == load.QuietOpened
}

// waitedAtLoneSlowLeader covers a mutex that waits up to twice as long as the official client's. A slow leader answers
// later than its followers, to which the official client still sends two calls in three, and a turn takes many calls.
func (t trial) waitedAtLoneSlowLeader(l loss.Loss) bool {
	if !t.FollowersDrain || !l.Is(loss.Time) || !isOf(l, habit.Mutex) {
		return false
	}
	official := judge.LongestWait(t.waits(load.Official, t.play.Fault), string(habit.Mutex))
	return l.End.Sub(l.Begin) <= 2*official.For
}

func (t trial) isLoginRace(l loss.Loss) bool {
	opensWatch := l.Is(loss.Watches, loss.QuietWatches, loss.Locks)
	return opensWatch && l.End.Before(t.play.Fault) && says(l, rpctypes.ErrInvalidAuthToken)
}

func (t trial) isDeclared(l loss.Loss) bool {
	if l.Is(loss.Time) {
		return false // A scenario allows more time by MaxWait.
	}
	// A lock begins with a write.
	return slices.Contains(t.Declared, judge.Loss(l.Kind)) || l.Is(loss.Locks) && slices.Contains(t.Declared, judge.FailedWrites)
}
