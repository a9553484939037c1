package verdict

import (
	"cmp"
	"io"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"
	"google.golang.org/grpc/codes"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// exception is a documented case in which a loss does not count against our client. It has a manual or an explanation.
type exception struct {
	name Name
	// manual is how its entry begins in docs/limits.md or, for a common case, in docs/guarantees.md. A case needs such an
	// entry if it is ordinary, or if it can lose data, a lock or a lease.
	manual string
	// explanation says what happens in any other case, which takes an unusual deployment or several faults together.
	explanation string
	applies     func(trial, loss.Loss) bool
	// It also applies to the official client, whose loss would otherwise excuse all of ours. The totals compare the two.
	eitherClient bool
	// It also applies to the lock RPCs that the library and the gRPC mode repeat until their deadline. That takes a
	// cause which no repetition mends: the lease is gone, or the gateway itself.
	evenIfRepeated bool
}

// Name identifies an exception in records and totals.
type Name string

// exceptions are all that there are. The first that applies to a loss names it.
var exceptions = []exception{
	{name: "the leader is lost", manual: "A write can fail when the leader is lost", applies: trial.wasAtLostLeader},
	{name: "etcd drops a write in a leader transfer", manual: "The leader hands over", applies: trial.wasDroppedInTransfer, eitherClient: true},
	{name: "the leader stalls beyond a lease's TTL", manual: "The leader freezes or defragments", applies: trial.wasRevokedByStalledLeader, evenIfRepeated: true},
	{name: "the TCP relay reconnects", manual: "The gateway's TCP relay", applies: trial.followsRelayReconnect},
	{name: "the TCP relay renews at a follower", manual: "One client renews thousands of leases through a follower", applies: trial.wasRenewedAtRelaysFollower},
	{name: "an outage precedes a lease's first renewal", manual: "An outage begins just after a lease is granted", applies: trial.missedItsFirstRenewal, eitherClient: true},
	{name: "a connection is reset for an abandoned write", manual: "A write is abandoned during a network outage", applies: trial.followsReset},
	{name: "a write is sent before a stall shows", manual: "A connection has died silently", applies: trial.wasSentIntoStall},
	{
		name: "only the requests on a connection are stuck", applies: trial.wasBehindLargeRequest, evenIfRepeated: true,
		explanation: "A path that loses large packets can stall the requests to the leader, while the small events of a watch " +
			"still arrive. The connection is then never silent, so calls keep going there. On Linux, the first abandoned " +
			"write resets it, but the simulation has no kernel.",
	},
	{
		name: "a new client writes before it has found the members", applies: trial.wroteBeforeDiscovery,
		explanation: "With a DNS name or a load balancer, the first write takes the only connection, as the official client's " +
			"does. If that member is partitioned, the write fails at its ejection. The official client's waits for the partition to heal.",
	},
	{
		name: "a new client writes at a follower that crashes", applies: trial.wroteFirstAtCrashedFollower, eitherClient: true,
		explanation: "A distant client sends its first write before it knows the leader, so any member can get it, as with the " +
			"official client. Ours is sent after a check, and chance decides whose write is in flight when a follower crashes.",
	},
	{
		name: "a write is given up at a member that only stalls", applies: trial.wasGivenUpInStall,
		explanation: "A write ends about a second after its member is ejected, where the official client's waits. That can hit " +
			"a write that a drained leader has left to a follower. It can also hit the leader in a stall of all members, if " +
			"they are so far apart that the followers' shims report it later.",
	},
	{
		name: "the RTT has jumped", applies: trial.metRTTJump,
		explanation: "The client underestimates the check before a write, which then uses up a deadline of under two " +
			"round trips. With shims, that can happen again at each new leader.",
	},
	{
		name: "a distant member restarts", applies: trial.waitedForDistantRestart,
		explanation: "A watch or a wait for a lock pauses for a few round trips when its member crashes, which shows only " +
			"at a high RTT.",
	},
	{
		name: "only a slow leader is left", applies: trial.waitedAtLoneSlowLeader,
		explanation: "While all followers are draining, every call goes to the leader. If its disk is slow, reads are slower " +
			"too, and a contended lock can wait up to twice as long as with the official client.",
	},
	{
		name: "reads spread to followers with slow disks", applies: trial.readAtSlowFollowers,
		explanation: "While all disks are slow, the leader looks loaded, so reads also go to followers, which answer later still. " +
			"They can wait up to twice as long as those of an official client whose only connection happens to be at the " +
			"leader, and a list can miss its deadline. An official client at a follower waits longer, and loses as many lists.",
	},
	{
		name: "a connection's window has yet to grow", applies: trial.waitedForWindow,
		explanation: "The first large response on a connection takes a few more round trips. Behind a DNS name or a load " +
			"balancer, the official client pays that once, and ours once for each member.",
	},
	{
		name: "lists leave the links no slack", applies: trial.wasQueuedOnFullLink,
		explanation: "On a link that is nearly full, a check waits behind each list, so the members are ejected in turn. A list " +
			"that avoids one then queues behind another list, and the links take long to catch up. Through the gateway, " +
			"a quarter of the lists can fail on links that are 90 % full. Beside a watch, up to half of the lists of " +
			"several megabytes can fail on links that are 70 % full.",
	},

	{name: "the deadline has no room for a login", manual: "A member has restarted and forgotten", applies: trial.hadNoTimeToLogIn},
	{name: "a short lease has no room for a login", manual: "A client with a high RTT has to log in again", applies: trial.expiredDuringLogin},
	{name: "a call after a rest meets a forgotten token", manual: "A member has restarted and forgotten", applies: trial.metForgottenTokenAfterRest},
	{
		name: "a member does not know a new token yet", applies: trial.isLoginRace, eitherClient: true,
		explanation: "A member that has not applied a login yet rejects a watch or renewal that is opened directly after it. " +
			"The library and the gRPC mode try the other members, but the error can still arrive.",
	},
	{name: "a password is set between a login and its call", manual: "Users, roles or passwords have changed", applies: trial.isOvertakenByPasswordReset, eitherClient: true},
	{name: "roles change between a login and its call", manual: "Users, roles or passwords have changed", applies: trial.isOvertakenByRoleChange, eitherClient: true},
	{name: "a client that logs in once has lost its token", manual: "Users, roles or passwords have changed", applies: trial.hasLostTokenForGood},
	{name: "a change of roles costs a login", manual: "Users, roles or passwords have changed", applies: trial.loggedInAfterRoleChange, eitherClient: true},
	{
		name: "clientv3 logs in for a watch during an election", applies: trial.isLoginInElection, eitherClient: true,
		explanation: "clientv3 logs in to resume its watches. On a direct connection or through the TCP relay, an election " +
			"can fail that login with 'leader changed', which ends the watches with that error.",
	},

	{
		name: "a read's deadline ends just after an election", applies: trial.hadNoTimeAfterElection,
		explanation: "A read whose deadline ends within half a second after an election can time out, although another " +
			"member would have answered.",
	},
	{name: "the gateway restarts", manual: "The gateway restarts", applies: trial.followsGatewayRestart, evenIfRepeated: true},
	{name: "the gateway waits for a member", manual: "No reachable member has a quorum", applies: trial.waitedForAnyMember},
	{name: "the gateway keeps a stream of clientv3 or Java waiting", manual: "All members are down", applies: trial.waitedThroughOutage},
	{name: "the gateway looks for a member that knows the token", manual: "A member has restarted and forgotten", applies: trial.waitedForTokenSearch},
	{name: "the gateway tries an invalid token at each member", manual: "A client with a high RTT has to log in again", applies: trial.waitedForEachRefusal, evenIfRepeated: true},
	{name: "a NAT forgets the gateway's connections", manual: "A NAT or firewall forgets the gateway's connections", applies: trial.wouldHaveDialedAgain, evenIfRepeated: true},
	{
		name: "the gateway hands a stream over", applies: trial.isFinalProgress,
		explanation: "Before the gateway ends a watch stream, to stop or to make the client log in, it tells each watch where " +
			"to resume. The client gets a progress notification that it has not requested.",
	},
	{
		name: "the gateway reopens a stream for a refused watch", applies: trial.waitedForReopenedStream,
		explanation: "Behind the gateway, a watch of clientv3 that has lost its permission ends at the next failover. The " +
			"other watches of its stream pause until clientv3 has resumed them, but lose nothing.",
	},
	{
		name: "the gateway waits for a member to catch up", applies: trial.waitedForCatchUpRead,
		explanation: "A new watch or a serializable read must not go back behind a write that its client has seen. If the " +
			"member has not applied that write yet, the gateway makes a linearizable read, which shows if the members are far apart.",
	},
	{name: "a client of the gateway cannot log in again", manual: "A watch's token has expired behind the gateway", applies: trial.isWatchWithoutLogin},
	{name: "clientv3 waits for a mutex with an old token", manual: "clientv3 adds a watch to a stream", applies: trial.isLockOnStaleStream, eitherClient: true},
	{name: "clientv3 adds a watch with an old token", manual: "clientv3 adds a watch to a stream", applies: trial.isAddedToStaleStream, eitherClient: true},
	{name: "clientv3 hides an error from a slow reader", manual: "Whenever a watch ends", applies: trial.isSilentEndBehindGateway, eitherClient: true},

	{
		name: "the scenario declares it", applies: trial.isDeclared, evenIfRepeated: true,
		explanation: "A named scenario can except a kind of loss for its own fault, and gives the reason there.",
	},
}

// appliesToEitherClient reports whether chance decides which client has the losses of an exception.
func (n Name) appliesToEitherClient() bool {
	return slices.ContainsFunc(exceptions, func(e exception) bool { return e.name == n && e.eitherClient })
}

// electionTime is how long after a short fault of the leader its successor can still be unknown.
func (f Facts) electionTime() time.Duration { return f.Plan.Timers.Scale(2 * time.Second) }

const (
	// checkedWithin is how long after the leader's last answer a write can be sent to it without a check. The check is
	// left out at an RTT of checkedBelowRTT or more.
	checkedWithin, checkedBelowRTT = 110 * time.Millisecond, 20 * time.Millisecond
	// beatInterval is the time between the writes by which the harness sees an outage.
	beatInterval = 100 * time.Millisecond
	// reconnectTime is how long gRPC's default backoff can keep a client from a gateway that is back.
	reconnectTime = 2 * time.Second
	// transitTime is how long a write takes to reach the leader through a follower, apart from the client's RTT.
	transitTime = 10 * time.Millisecond
)

// wasAtLostLeader covers the writes that a lost leader has not answered, and the wait for a mutex whose Lock or Unlock
// was among them. Far from the members, a rolling restart can fail the writes of a worker at one leader after another.
func (t trial) wasAtLostLeader(l loss.Loss) bool {
	if !t.leaderWasLost() || !t.during(l, hitLeader, t.electionTime()) {
		return false
	}
	if l.Is(loss.Time) && isOf(l, habit.Mutex) && t.isSeed() {
		return t.hasFailedCall(l, func(call loss.Loss) bool {
			endsSoon := l.End.Sub(call.End) <= Patience+tripsOfMutex*t.Plan.Trip()
			explainsWait := endsSoon || t.waitedForKeyOfLostSession(l)
			return explainsWait && isOf(call, habit.Mutex) && t.wasAtLostLeader(call)
		})
	}
	if l.Is(loss.Time) && isOf(l, habit.Put, habit.Txn) {
		return t.Plan.IsDistant() && t.during(l, ofKind(draw.RollingRestart), 0) && t.keptFailing(l, t.wasAtLostLeader)
	}
	return l.Is(loss.Writes, loss.Locks) && !isRefusedToken(l) && t.mayHaveReachedLostLeader(l)
}

// waitedForKeyOfLostSession reports whether a wait has ended within a TTL of the quorum's return. A failed Lock can be applied
// that late, and its key then stays until its lease expires.
func (t trial) waitedForKeyOfLostSession(wait loss.Loss) bool {
	end := wait
	end.Begin = end.End
	return t.during(end, ofKind(draw.QuorumLost), t.electionTime()+t.Plan.App.TTL+Patience)
}

// leaderWasLost is false for a leader that only stalls, and so will answer. In a named scenario it can be lost to the clients alone.
func (t trial) leaderWasLost() bool {
	isUnreachable := !t.isSeed() && t.failsOver() && !t.WritesWait
	return t.play.Elections > 0 || isUnreachable
}

// mayHaveReachedLostLeader reports whether a call was in flight when the leader was lost, or began before the client
// could know.
func (t trial) mayHaveReachedLostLeader(l loss.Loss) bool {
	isRolling := func(i Incident) bool { return i.HitLeader && i.Kind == draw.RollingRestart }
	if t.during(l, isRolling, t.electionTime()) {
		return true // It reaches the leader at some point, which then hands over without an outage.
	}
	window := checkedWithin
	if isChecked := !t.Relay && t.Plan.Members != 1 && t.Plan.Trip() < checkedBelowRTT; !isChecked {
		window = Patience
	}
	return slices.ContainsFunc(t.lossesOfLeader(), func(lost habit.Period) bool {
		return habit.Period{From: lost.From, To: lost.To.Add(window + t.Plan.Trip())}.Overlaps(l.Begin, l.End)
	})
}

// lossesOfLeader returns a period for each time that the leader was lost, within which that has happened. The beats
// also show the repetitions of a fault, but only to within their interval.
func (t trial) lossesOfLeader() (all []habit.Period) {
	for _, i := range t.Incidents {
		if i.HitLeader {
			all = append(all, habit.Period{From: i.From, To: i.From})
		}
	}
	for _, outage := range judge.Leaderless(t.play) {
		began := habit.Period{From: outage[0], To: outage[0].Add(beatInterval)}
		isKnown := func(i Incident) bool { return i.HitLeader && began.Overlaps(i.From, i.From) }
		if !t.Simulated || !slices.ContainsFunc(t.Incidents, isKnown) { // On real processes, a fault takes time to apply.
			all = append(all, began)
		}
	}
	return all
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
		return (t.Relay || transfer.Stopping) && transfer.Overlaps(l.Begin, l.Begin.Add(transitTime+t.Plan.Trip()))
	})
}

// wasRevokedByStalledLeader covers the lease, and the calls that find it gone. A frozen leader revokes overdue leases when
// it resumes, and one that defragments renews none. If all members were frozen, the official client must have lost leases too.
func (t trial) wasRevokedByStalledLeader(l loss.Loss) bool {
	ttl := cmp.Or(t.Plan.App.TTL, load.LeaseTTL)
	outlastsLease := func(i Incident) bool {
		stallsLeader := i.Kind == draw.Stall && i.HitLeader
		isCallInStallOfAll := i.Kind == draw.StallAll && l.IsCall()
		freezesLeader := stallsLeader || isCallInStallOfAll
		return t.Revoked || freezesLeader && i.Length() > ttl
	}
	return showsLostLease(l) && t.during(l, outlastsLease, forever)
}

// followsRelayReconnect applies only in a fault that called for a failover.
func (t trial) followsRelayReconnect(l loss.Loss) bool {
	switch {
	case !t.Relay || t.Calm:
		return false
	case t.Plan.Obstacle.PreventsConnections(), l.Is(loss.Watches, loss.QuietWatches) && cannotResume(l):
		return t.disconnected(t.play.Fault, l.End)
	case l.Is(loss.Time):
		return t.disconnected(l.Begin.Add(-t.resumeTime()), l.End)
	}
	return l.IsCall() && t.disconnected(l.Begin, l.End)
}

// wasRenewedAtRelaysFollower covers the held leases if a follower needs over a second to renew them all. The relay's client
// has one connection, whereas the stream of its reference can be at the leader.
func (t trial) wasRenewedAtRelaysFollower(l loss.Loss) bool {
	perRenewal := t.Plan.Trip() - t.Plan.RTT + t.Plan.Lag
	isSlow := time.Duration(t.Plan.Habits.Leases.Count)*perRenewal > time.Second
	return t.Relay && isSlow && l.Is(loss.Leases) && isOf(l, habit.LeaseHolder, habit.LateLease)
}

// missedItsFirstRenewal covers a lease that clientv3 gives up while no member can serve it. clientv3 sends renewals twice a
// second, so chance decides whether the first one of a new lease is ahead of the fault.
func (t trial) missedItsFirstRenewal(l loss.Loss) bool {
	isNeverRenewed := l.Is(loss.Leases) && l.Key == habit.NeverRenewed
	return isNeverRenewed && t.during(l, impairsAll, 0)
}

// cannotResume reports whether a watch has ended for a reason that only its creation meets, or has not come back in time.
func cannotResume(l loss.Loss) bool {
	isRefused := isRefusedToken(l) || says(l, rpctypes.ErrCompacted, rpctypes.ErrPermissionDenied, rpctypes.ErrNoLeader)
	isTooLarge := strings.Contains(l.Err+l.Value, codes.ResourceExhausted.String())
	return isRefused || isTooLarge || l.What == load.QuietOpened
}

// resumeTime is how long clientv3 takes to connect, and to resume one watch per round trip.
func (t trial) resumeTime() time.Duration {
	return reconnectTime + time.Duration(t.Plan.App.Watches)*t.Plan.RTT
}

// followsReset covers a watch that cannot move, and everything if the connection cannot be made again.
func (t trial) followsReset(l loss.Loss) bool {
	if t.Relay {
		return false // The relay cannot tell a write from other bytes.
	}
	if t.Simulated {
		// Without a kernel that shows stuck bytes, a frozen member counts as an outage.
		cannotMove := l.Is(loss.QuietWatches) && says(l, rpctypes.ErrCompacted) && t.Plan.Compacted
		return cannotMove && slices.ContainsFunc(t.Incidents, func(i Incident) bool { return i.Kind == draw.Stall && t.wasResetBefore(l, i.Period) })
	}
	return t.Plan.Obstacle.PreventsConnections() && slices.ContainsFunc(t.PacketsDropped, func(outage habit.Period) bool { return t.wasResetBefore(l, outage) })
}

// wasResetBefore reports whether a write was given up during the outage and before the loss, and a connection then ended.
func (t trial) wasResetBefore(l loss.Loss, outage habit.Period) bool {
	return slices.ContainsFunc(loss.All(t.ours(), t.play), func(write loss.Loss) bool {
		givenUp := write.Is(loss.Writes, loss.Locks) && timedOut(write) && outage.Overlaps(write.End, write.End)
		if !givenUp || l.End.Before(write.End) {
			return false
		}
		// The application does not see the gateway's connections to the members.
		return t.hasGateway() || t.disconnected(write.End.Add(-recordLag), outage.To)
	})
}

// wroteBeforeDiscovery covers the only write of a new client of the library.
func (t trial) wroteBeforeDiscovery(l loss.Loss) bool {
	hasOneEndpoint := t.Plan.Topology.Shared() && !t.hasGateway()
	wasEnded := l.Is(loss.Writes) && strings.Contains(l.Err, "quorumwise: left etcd member")
	return hasOneEndpoint && wasEnded && isOf(l, habit.Command) && t.during(l, func(i Incident) bool { return len(i.Members) > 0 }, 0)
}

// wroteFirstAtCrashedFollower covers the only write of a distant new client of the library, if a follower's connection has
// closed under it. The gateway already knows the leader when such a client arrives.
func (t trial) wroteFirstAtCrashedFollower(l loss.Loss) bool {
	isDistantLibrary := t.Plan.RTT > draw.MaxNearRTT && !t.hasGateway()
	wasCutOff := l.Is(loss.Writes) && isOf(l, habit.Command) && says(l, io.EOF)
	killsFollower := func(i Incident) bool {
		return ofKind(draw.Restart, draw.RestartAndLead, draw.Replacement)(i) && !i.HitLeader
	}
	return isDistantLibrary && wasCutOff && t.during(l, killsFollower, 0)
}

// wasGivenUpInStall covers the writes and locks that we have ended at an ejected member.
func (t trial) wasGivenUpInStall(l loss.Loss) bool {
	if !l.Is(loss.Writes, loss.Locks) || !strings.Contains(l.Err, "quorumwise: left etcd member") {
		return false
	}
	followsDrain := t.during(l, ofKind(draw.Drain), Patience) && t.during(l, ofKind(draw.Stall, draw.StallInTurn), 0)
	shimsAreLate := t.Plan.Shims && t.Plan.Peers.RTT > draw.MaxNearRTT && t.during(l, ofKind(draw.StallAll), 0)
	return followsDrain || shimsAreLate
}

// metRTTJump covers a write whose deadline has no room for a check. A seed adds its RTT when the clients are running,
// so the first write after that has to find it out. A prober that relies on shims does not measure the RTT again, and
// then it takes one write per member.
func (t trial) metRTTJump(l loss.Loss) bool {
	if !isOf(l, habit.Rare) {
		return false
	}
	isHurried := func(w loss.Loss) bool {
		hadNoRoomForCheck := timedOut(w) && w.End.Sub(w.Begin) < 2*t.Plan.RTT
		return w.Is(loss.Writes) && w.Worker == l.Worker && hadNoRoomForCheck
	}
	earlier := slices.DeleteFunc(loss.All(t.ours(), t.play), func(w loss.Loss) bool { return !isHurried(w) || !w.Begin.Before(l.Begin) })
	isFirst := len(earlier) == 0 && l.Begin.Before(t.play.Fault)
	isFirstAtAMember := t.Plan.Shims && len(earlier) < t.Plan.Members
	return isHurried(l) && (isFirst || isFirstAtAMember)
}

// tripsOfMutex are those of a contended mutex, and of one resumed watch or login.
const tripsOfMutex = 12

// waitedForDistantRestart covers a mutex that needs a few more round trips, to resume its watch or to log in. Chance
// decides in which application it meets the restarted follower.
func (t trial) waitedForDistantRestart(l loss.Loss) bool {
	isResume := l.Is(loss.Time) && isOf(l, habit.Mutex) && l.End.Sub(l.Begin) <= tripsOfMutex*t.Plan.Trip()
	return isResume && t.during(l, ofKind(draw.RestartAndLead), t.electionTime())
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

// readAtSlowFollowers covers the waits of the workers that read one key, and the lists that time out, if their reference is
// connected to the leader alone.
func (t trial) readAtSlowFollowers(l loss.Loss) bool {
	isReferenceAtLeader := t.Plan.Topology.Shared() && t.Plan.TargetLeads
	if !isReferenceAtLeader || t.Relay || !t.during(l, ofKind(draw.SlowDisks), 0) {
		return false
	}
	if !l.Is(loss.Time) {
		return isOf(l, habit.Lister) && timedOut(l)
	}
	official := judge.LongestWait(t.waits(load.Official, t.play.Fault), "")
	return isOf(l, habit.Get, habit.Txn) && l.End.Sub(l.Begin) <= 2*official.For
}

// followsForgottenToken reports whether a member has lost its simple tokens before the loss.
func (t trial) followsForgottenToken(l loss.Loss) bool {
	return t.Plan.Auth && !t.Plan.JWT && t.during(l, ofKind(draw.Restart, draw.RestartAndLead, draw.RollingRestart, draw.Outage), forever)
}

// tripsWithForgottenToken are the refusal, the login or the search for another member, and the write.
const tripsWithForgottenToken = 3

// hadNoTimeToLogIn covers the writes at a restarted leader that has forgotten their token. All of ours go there, while the
// official client also reaches members that still know the token.
func (t trial) hadNoTimeToLogIn(l loss.Loss) bool {
	isShort := l.End.Sub(l.Begin) < tripsWithForgottenToken*t.Plan.RTT
	return l.Is(loss.Writes) && timedOut(l) && isShort && t.followsForgottenToken(l)
}

// expiredDuringLogin covers the leases of a distant client of the gateway that have little time left. Once all members have
// restarted, each has to refuse the token of its keepalive stream before the client hears of that and logs in.
func (t trial) expiredDuringLogin(l loss.Loss) bool {
	loginTime := time.Duration(t.Plan.Members+tripsWithForgottenToken) * t.Plan.RTT
	isSlow := t.Plan.Entry == draw.GRPCGateway && tripsWithForgottenToken*t.Plan.RTT >= time.Second
	if !isSlow || !showsLostLease(l) || !t.followsForgottenToken(l) {
		return false
	}
	if habit.IsCounted(l.Worker) {
		return t.during(l, ofKind(draw.Outage), reconnectTime+loginTime)
	}
	return t.Plan.App.TTL <= load.LeaseTTL && t.during(l, ofKind(draw.RollingRestart), load.LeaseTTL)
}

// waitedForTokenSearch covers the round trips of one write, and the worker's pause. A granted lease ends no wait, so the
// wait of a worker that reads it back has that read too.
func (t trial) waitedForTokenSearch(l loss.Loss) bool {
	if !l.Is(loss.Time) || !isOf(l, habit.StubPut, habit.StubRereader) || !t.followsForgottenToken(l) {
		return false
	}
	trips := time.Duration(tripsWithForgottenToken + 1)
	if t.wasGrantedLeaseIn(l) {
		trips++
	}
	return l.End.Sub(l.Begin) <= trips*t.Plan.RTT
}

// wasGrantedLeaseIn reports whether the worker of a wait has got a lease during it.
func (t trial) wasGrantedLeaseIn(wait loss.Loss) bool {
	return slices.ContainsFunc(t.play.Apps[t.loser], func(r load.Record) bool {
		endsInWait := r.End.After(wait.Begin) && r.End.Before(wait.End)
		return r.What == load.Granted && r.Worker == wait.Worker && endsInWait
	})
}

// metForgottenTokenAfterRest covers the round trips of a worker's first call since the leader has restarted in a rest. The
// official client has logged in during that rest, because its streams broke. A stub does not log in, and so pays after each rest.
func (t trial) metForgottenTokenAfterRest(l loss.Loss) bool {
	isFirstCall := isOf(l, habit.Get, habit.Put, habit.Txn, habit.Rereader) && t.during(l, ofKind(draw.RestartAndLead), 0)
	paysForToken := isFirstCall || isOf(l, habit.StubPut, habit.StubRereader)
	if !l.Is(loss.Time) || !paysForToken || !t.followsForgottenToken(l) {
		return false
	}
	app := t.play.Apps[t.loser]
	next := slices.IndexFunc(app, func(r load.Record) bool { return r.Worker == l.Worker && r.End.After(l.Begin) })
	if next < 0 {
		return false
	}
	resumed := app[next].Begin
	const trips = tripsWithForgottenToken + 2 // A worker can make a read with its write.
	return restedIn(app, habit.Period{From: l.Begin, To: resumed}) > 0 && l.End.Sub(resumed) < trips*t.Plan.Trip()
}

// followsExpiredJWT reports whether the first tokens had run out, which unlike simple ones they do while in use.
func (t trial) followsExpiredJWT(l loss.Loss) bool {
	const granularity = time.Second
	return t.Plan.JWT && l.End.Sub(t.play.Began) >= draw.TokenTTL-granularity
}

// waitedForEachRefusal applies only where a round trip to each other member takes a second. It covers the waits that
// span the expiry of a JWT, a short lease that expires before its client has logged in, a mutex whose watch or session is
// refused, and a stub that keeps trying its invalid token.
func (t trial) waitedForEachRefusal(l loss.Loss) bool {
	if isSlow := t.Plan.Entry == draw.GRPCGateway && time.Duration(t.Plan.Members-1)*t.Plan.RTT >= time.Second; !isSlow {
		return false
	}
	const aftermath = 2 * load.LeaseTTL
	atExpiry := t.followsExpiredJWT(l) && l.Begin.Sub(t.play.Began) <= draw.TokenTTL+aftermath
	// An outdated JWT has an error of its own, which no other member is asked to confirm.
	atReset := !t.Plan.JWT && t.during(l, ofKind(draw.PasswordReset), aftermath)
	if !l.Is(loss.Time) {
		return (atExpiry || atReset) && showsLostLease(l) && t.Plan.App.TTL <= load.LeaseTTL
	}
	isUnknown := func(refused loss.Loss) bool { return says(refused, rpctypes.ErrInvalidAuthToken) }
	isInvalid := t.followsExpiredJWT(l) || t.during(l, ofKind(draw.PasswordReset), forever)
	beginsAgain := atReset && isOf(l, habit.Mutex) && l.End.Sub(l.Begin) <= 2*tripsOfMutex*t.Plan.RTT
	return atExpiry || beginsAgain || isInvalid && habit.IsOnStub(l.Worker) && t.keptFailing(l, isUnknown)
}

// keptFailing reports whether a wait consists of attempts that have each ended in a matching loss, and of one last attempt.
// So a worker that hangs before, between or after such losses does not count. Its rests do not count as time, and nor do
// the faults in which it reaches no member.
func (t trial) keptFailing(wait loss.Loss, matches func(loss.Loss) bool) bool {
	app := t.play.Apps[t.loser]
	if wait.End.After(t.play.Ended) {
		wait.End = t.play.Ended // Later calls are no losses.
	}
	isOneAttempt := func(from, to time.Time) bool {
		period := habit.Period{From: from, To: to}
		return period.Length()-restedIn(app, period)-t.allImpairedIn(period) <= Patience+tripsOfMutex*t.Plan.Trip()
	}
	latest := wait.Begin
	for _, l := range loss.All(app, t.play) {
		if l.Worker != wait.Worker || !l.End.After(wait.Begin) || l.End.After(wait.End) {
			continue
		}
		if !matches(l) || !isOneAttempt(latest, l.End) {
			return false
		}
		latest = l.End
	}
	return latest.After(wait.Begin) && isOneAttempt(latest, wait.End)
}

func (t trial) isLoginRace(l loss.Loss) bool {
	opensWatch := l.Is(loss.Watches, loss.QuietWatches, loss.Locks)
	return opensWatch && l.End.Before(t.play.Fault) && says(l, rpctypes.ErrInvalidAuthToken)
}

// isOvertakenByPasswordReset covers a stub that logs in before each call, and so does not repeat a refused one.
func (t trial) isOvertakenByPasswordReset(l loss.Loss) bool {
	hasLoggedIn := habit.IsOnStub(l.Worker) && t.Plan.Habits.Stubs.Wire.Usage.Login == wire.LoginPerCall
	return l.IsCall() && hasLoggedIn && isRefusedToken(l) && t.during(l, ofKind(draw.PasswordReset), 0)
}

// isOvertakenByRoleChange covers the call of a stub that is under way while an administrator makes several changes in a row.
// The stub logs in after the first, and does not repeat the call that the next one overtakes.
func (t trial) isOvertakenByRoleChange(l loss.Loss) bool {
	isChanging := t.Revocation.Overlaps(l.Begin, l.End) || t.during(l, ofKind(draw.UsersChange), 0)
	return habit.IsOnStub(l.Worker) && says(l, rpctypes.ErrAuthOldRevision) && isChanging
}

// hasLostTokenForGood covers a stub that every member refuses, because its JWT is outdated or all members have restarted. Its
// reference is refused too, unless it has given up sooner or hangs in an earlier call, as a JSON request in HTTP/1 can.
func (t trial) hasLostTokenForGood(l loss.Loss) bool {
	if logsInOnce := habit.IsOnStub(l.Worker) && t.Plan.Habits.Stubs.Wire.Usage.Login == wire.LoginOnce; !logsInOnce {
		return false
	}
	if t.Plan.JWT {
		return t.Plan.RevokesTokens() && says(l, rpctypes.ErrAuthOldRevision)
	}
	return t.during(l, ofKind(draw.Outage), forever) && says(l, rpctypes.ErrInvalidAuthToken)
}

// loggedInAfterRoleChange covers the wait for a write that was in flight, and a short lease that a stall then keeps from
// being renewed in time. Chance decides which application has just sent the write or the renewal. The official client can
// also recover first from an outdated JWT, because it logs in when a stream breaks, and our streams do not break.
func (t trial) loggedInAfterRoleChange(l loss.Loss) bool {
	if l.Is(loss.Time) {
		const trips = tripsWithForgottenToken + 2 // The wait also has the worker's pause, and the read before a transaction.
		return isOf(l, habit.Put, habit.Txn) && t.Revocation.Overlaps(l.Begin, l.End) && l.End.Sub(l.Begin) <= trips*t.Plan.Trip()
	}
	isTight := t.Plan.App.TTL <= load.LeaseTTL && tripsWithForgottenToken*t.Plan.RTT >= time.Second
	isOutdated := t.Plan.JWT && t.during(l, ofKind(draw.UsersChange), load.LeaseTTL)
	return showsLostLease(l) && isTight && isOutdated && t.during(l, ofKind(draw.Stall, draw.StallInTurn), t.electionTime())
}

// isLoginInElection applies behind the relay, because the library and the gRPC mode repeat such a login. etcd never
// gives this error to a watch stream itself.
func (t trial) isLoginInElection(l loss.Loss) bool {
	endsWatch := l.Is(loss.Watches, loss.QuietWatches) && says(l, rpctypes.ErrLeaderChanged)
	return endsWatch && t.Relay && t.Plan.Auth && t.during(l, hitLeader, t.electionTime())
}

// hadNoTimeAfterElection covers the reads of stubs, whose references at the other members have nothing to fail over from.
func (t trial) hadNoTimeAfterElection(l loss.Loss) bool {
	const failover = 500 * time.Millisecond
	isRead := l.Is(loss.Reads) && isOf(l, habit.StubGet) && timedOut(l)
	return isRead && t.play.Elections > 0 && overlapsOutage(l, t.play) && t.servedIn(habit.Period{From: l.Begin, To: l.End}) <= failover
}

// followsGatewayRestart covers what was under way before the client could be back. clientv3 resumes its watches. Even a
// quick request can fail, if it is sent at that moment on an idle HTTP/1 connection, or through a proxy or tunnel that
// hides an RTT of over 50 ms.
func (t trial) followsGatewayRestart(l loss.Loss) bool {
	restart := ofKind(draw.GatewayRestart)
	switch {
	case l.Is(loss.Time):
		return t.during(l, restart, t.resumeTime())
	case l.What == load.Renewed:
		return t.during(l, restart, t.Plan.App.TTL/3+reconnectTime) // A stub notices the end of its stream at its next renewal.
	case l.Is(loss.QuietWatches):
		return says(l, rpctypes.ErrCompacted) && t.stoppedDuringCompaction() && t.during(l, restart, t.resumeTime())
	case showsLostLease(l):
		first := slices.IndexFunc(t.Incidents, restart)
		isLongAway := t.Plan.RTT > draw.MaxNearRTT || slices.ContainsFunc(t.Incidents[first+1:], restart)
		return isLongAway && t.Plan.App.TTL <= load.LeaseTTL && t.during(l, restart, t.Plan.App.TTL+reconnectTime)
	}
	return (l.IsCall() || l.Is(loss.Watches) && habit.Adds(l.Worker)) && t.during(l, restart, reconnectTime)
}

// stoppedDuringCompaction reports whether the gateway was told to stop before the lagging follower had heard of the
// compaction that precedes the faults. If it asks that member, it sees no need to tell its clients where to resume.
func (t trial) stoppedDuringCompaction() bool {
	return t.Plan.Compacted && slices.ContainsFunc(t.Incidents, func(i Incident) bool {
		return i.Kind == draw.GatewayRestart && i.From.Sub(t.play.Fault) < t.Plan.Lag
	})
}

// waitedForAnyMember covers the unary calls of raw stubs. A direct connection fails them at once.
func (t trial) waitedForAnyMember(l loss.Loss) bool {
	isUnary := l.Is(loss.Time) && isOf(l, habit.StubGet, habit.StubPut, habit.StubRereader)
	return isUnary && t.whileAllAreDown(l)
}

func (t trial) whileAllAreDown(l loss.Loss) bool {
	return t.during(l, ofKind(draw.Outage), 0) || t.Plan.Members == 1 && t.during(l, ofKind(draw.Restart), 0)
}

// waitedThroughOutage covers the streams of a stub that poses as clientv3 or grpc-java, while all members are down. Its
// reference records each failed attempt to open a stream, whereas those clients wait for a connection.
func (t trial) waitedThroughOutage(l loss.Loss) bool {
	isKeptWaiting := slices.ContainsFunc(t.Plan.Habits.Stubs.Wire.Headers, func(h wire.Header) bool {
		return h.Name == rpctypes.MetadataClientAPIVersionKey || strings.HasPrefix(h.Value, "grpc-java")
	})
	isWaitingStream := l.Is(loss.Time) && isOf(l, habit.StubWatch, habit.StubLease, habit.StubHasty)
	return isKeptWaiting && isWaitingStream && t.whileAllAreDown(l)
}

// wouldHaveDialedAgain covers the stubs and new clients whose reference gets past a NAT with its next connection, while the
// gateway has yet to replace its own.
func (t trial) wouldHaveDialedAgain(l loss.Loss) bool {
	h := t.Plan.Habits.Stubs.Wire
	dialsOften := h.Version != wire.HTTP2 || h.Connections == wire.ConnectionPerCall
	isStubThatDials := h.API != "" && dialsOften && habit.IsOnStub(l.Worker)
	isNewClient := isOf(l, habit.Command) && t.Plan.Entry == draw.GRPCGateway
	if !isStubThatDials && !isNewClient {
		return false
	}
	return slices.ContainsFunc(t.Incidents, func(i Incident) bool {
		replaced := i.From.Add(deadConnectionWait + tripsToReconnect*t.Plan.Trip())
		return i.Kind == draw.NATForgets && l.End.After(i.From) && l.Begin.Before(replaced)
	})
}

// tripsToReconnect are those of the ping, the handshakes, a check and a login, and of the call that has waited for them.
const tripsToReconnect = 12

// isFinalProgress covers the notification that the gateway sends before it ends a stream that it cannot move with its
// token, or when it stops after a compaction.
func (t trial) isFinalProgress(l loss.Loss) bool {
	restartsCompacted := t.Plan.Has(draw.GatewayRestart) && (t.Plan.Compacted || t.Plan.Compaction > 0)
	return l.Is(loss.ExtraProgress) && t.Plan.Entry == draw.GRPCGateway && (t.Plan.OutlivesTokens() || restartsCompacted)
}

// waitedForReopenedStream covers a watch that clientv3 resumes within its time after the refusal of another. That time
// begins when a member is back.
func (t trial) waitedForReopenedStream(l loss.Loss) bool {
	isRefused := t.Plan.Entry == draw.GRPCGateway && t.Plan.Obstacle == draw.PermissionRevoked
	wait := habit.Period{From: l.Begin, To: l.End}
	isResume := l.Is(loss.Time) && isOf(l, habit.Watch, habit.Mutex) && wait.Length()-t.allImpairedIn(wait) <= Patience+t.resumeTime()
	return isRefused && isResume && t.during(l, func(i Incident) bool { return len(i.Members) > 0 }, t.resumeTime())
}

// tripsToCatchUp are those of a linearizable read at a follower, which waits for the batch of reads before it, and then
// for the write to be applied.
const tripsToCatchUp = 6

// waitedForCatchUpRead covers the latency of the calls that need no quorum on a connection of their own.
func (t trial) waitedForCatchUpRead(l loss.Loss) bool {
	needsNoQuorum := l.What == habit.Exchanged || l.What == habit.ReadBack && isOf(l, habit.StubRereader)
	isFarApart := t.Plan.Entry == draw.GRPCGateway && t.Plan.Trip()-t.Plan.RTT > draw.MaxNearRTT
	return l.Is(loss.Latency) && needsNoQuorum && isFarApart && l.End.Sub(l.Begin) <= tripsToCatchUp*t.Plan.Trip()
}

// isWatchWithoutLogin covers a watch whose token no other member accepts. It also ends if its client is a clientv3 whose
// password has changed: the gateway ends the stream so that the client logs in, and cannot know that the login will fail.
func (t trial) isWatchWithoutLogin(l loss.Loss) bool {
	isRefused := isRefusedToken(l) || strings.Contains(l.Err, "the watch stream must be reopened")
	return l.Is(loss.Watches) && isOf(l, habit.StubWatch) && isRefused && (t.Plan.RevokesTokens() || t.followsExpiredJWT(l))
}

// isLockOnStaleStream applies behind a gateway, where both applications are clientv3 and chance decides which has to wait.
// It also covers the wait of a worker that finds the mutex taken, and is refused, again and again. Such a wait of the
// official client stays, because it includes the waits for a fault that its other worker may have been spared.
func (t trial) isLockOnStaleStream(l loss.Loss) bool {
	if l.Is(loss.Time) {
		return t.loser == load.Ours && isOf(l, habit.Mutex) && t.keptFailing(l, t.isLockOnStaleStream)
	}
	// A refused watch has the whole status as its text, and a refused call only the message.
	isRefusedWatch := l.Is(loss.Locks) && isOf(l, habit.Mutex) && says(l, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCAuthOldRevision)
	return isRefusedWatch && t.hasGateway() && t.Plan.OutlivesTokens()
}

// isAddedToStaleStream applies to a token that has expired or was revoked, where chance decides whose stream has been opened
// again since. A token that restarted members have forgotten is no excuse, because a restart breaks a direct stream.
func (t trial) isAddedToStaleStream(l loss.Loss) bool {
	isStale := t.Plan.Rest() >= draw.TokenTTL || t.Plan.RevokesTokens()
	return isOf(l, habit.LateWatch) && isRefusedToken(l) && t.hasGateway() && isStale
}

func (t trial) isSilentEndBehindGateway(l loss.Loss) bool {
	return t.hasGateway() && habit.Adds(l.Worker) && l.Err == habit.ClosedSilently
}

func (t trial) isDeclared(l loss.Loss) bool {
	if l.Is(loss.Time) {
		return false // A scenario allows more time by MaxWait.
	}
	// A lock begins with a write.
	return slices.Contains(t.Declared, judge.Loss(l.Kind)) || l.Is(loss.Locks) && slices.Contains(t.Declared, judge.FailedWrites)
}
