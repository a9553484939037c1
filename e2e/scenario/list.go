package scenario

import (
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	long = 6 * time.Second // longer than the timeout of a call, and than the TTL of a lease
	late = 10 * time.Second

	slowSync     = 200 * time.Millisecond // the disk latency at which --move-slow-leader must act
	pastRecovery = verdict.RecoveryTime + 5*time.Second

	// mildSync also counts as slow. It is for scenarios in which all voters are slow, where slowSync would
	// bring lock calls so close to their deadline that chance decides which client fails one.
	mildSync = 80 * time.Millisecond

	// withinHold is shorter than a contender holds a lock, so the others give up their calls and repeat them.
	withinHold = 2 * time.Second
	// pastHold is long enough for a member to return, and for a lock to pass to its next holder.
	pastHold = 8 * time.Second

	// relayFailover adds etcd's request timeout, for which the TCP relay holds a busy connection.
	relayFailover = Patience + 7*time.Second
	// relayTTL is what the manual advises for leases behind the relay.
	relayTTL     = 15 * time.Second
	pastRelayTTL = relayTTL + time.Second
)

// relayProfile is the standard workload, with times that outlast the relay's failover. No watch requires a leader, because
// a partitioned member ends such a watch before the hold does.
var relayProfile = load.Profile{Deadline: 10 * time.Second, Leases: true, Locks: true, TTL: relayTTL, PlainWatches: true}

var (
	drop  = cluster.Fault{Drop: true}
	large = cluster.Fault{DropLarge: true}
	lossy = cluster.Fault{Loss: 0.05}

	// The workload saturates these links.
	narrowPeerLink   = cluster.Fault{BitsPerSecond: 600_000}
	narrowClientLink = cluster.Fault{BitsPerSecond: 100_000}
)

// List holds all named scenarios, in the order in which "partition run" starts them.
var List = []Scenario{
	{Name: "follower-cut", About: "A follower is partitioned from its peers; clients still reach it.",
		Hits: HitsFollower, Act: cut(follower), For: long, Shims: all, Quick: true},
	{Name: "follower-cut-no-shims", About: "A follower is partitioned from its peers; no member has a shim.",
		Hits: HitsFollower, Act: cut(follower), For: long, Quick: true},
	{Name: "follower-cut-one-shim", About: "A follower is partitioned from its peers; one of three members has a shim.",
		Hits: HitsFollower, Act: cut(follower), For: long, Shims: 1},
	{Name: "follower-cut-of-five", About: "A follower in a cluster of five is partitioned from its peers.",
		Hits: HitsFollower, Act: cut(follower), For: long, Shims: all, Members: 5},
	{Name: "follower-deaf", About: "All packets from its peers to a follower are dropped.",
		Hits: HitsFollower, Act: one(follower, fault.Deaf.Inject), For: long, Shims: all},
	{Name: "follower-mute", About: "All packets from a follower to its peers are dropped.",
		Hits: HitsFollower, Act: one(follower, fault.Mute.Inject), For: long, Shims: all},
	{Name: "follower-without-leader", About: "Only the link between a follower and the leader is cut.",
		Hits: HitsFollower, Act: link, For: long, Shims: all},
	{Name: "follower-large-packets-lost", About: "Only small packets pass between a follower and its peers.",
		Hits: HitsFollower, Act: peers(follower, large), For: long, Shims: all},
	{Name: "follower-late", About: "Packets between a follower and its peers are delayed by 3 s.",
		Hits: HitsFollower, Act: peers(follower, cluster.Fault{Delay: 3 * time.Second}), For: long, Shims: all, Needs: Delays},
	{Name: "follower-flaps", About: "A follower is partitioned for 3 s, five times.",
		Hits: HitsFollower, Act: repeat(5, cut(follower), 3*time.Second, time.Second), Shims: all},
	{Name: "follower-frozen", About: "A follower's process is frozen; its host still accepts connections.",
		Hits: HitsFollower, Act: freeze(follower), For: long, Shims: all, Quick: true},
	{Name: "follower-frozen-no-shims", About: "A follower's process is frozen; no member has a shim.",
		Hits: HitsFollower, Act: freeze(follower), For: long},
	{Name: "follower-host-frozen", About: "A follower and its shim are frozen.",
		Hits: HitsFollower, Act: one(follower, fault.HostFrozen.Inject), For: long, Shims: all},
	{Name: "follower-disk-hangs", About: "Writes to a follower's disk hang.",
		Hits: HitsFollower, Act: one(follower, fault.DiskHangs.Inject), For: long, Shims: all, Needs: Disks},
	{Name: "follower-unreachable", About: "Packets between the clients and a follower are dropped; its peers still reach it.",
		Hits: HitsFollower, Act: clients(follower, drop), For: long, Shims: all, Quick: true},

	{Name: "leader-cut", About: "The leader is partitioned from its peers; clients still reach it.",
		Hits: HitsLeader, Act: cut(leader), For: long, Shims: all, Quick: true},
	{Name: "leader-cut-no-shims", About: "The leader is partitioned from its peers; no member has a shim.",
		Hits: HitsLeader, Act: cut(leader), For: long},
	{Name: "leader-cut-of-five", About: "The leader of a cluster of five is partitioned from its peers.",
		Hits: HitsLeader, Act: cut(leader), For: long, Shims: all, Members: 5},
	{Name: "leader-deaf", About: "All packets from its peers to the leader are dropped.",
		Hits: HitsLeader, Act: one(leader, fault.Deaf.Inject), For: long, Shims: all},
	{Name: "leader-mute", About: "All packets from the leader to its peers are dropped.",
		Hits: HitsLeader, Act: one(leader, fault.Mute.Inject), For: long, Shims: all},
	{Name: "leader-frozen", About: "The leader's process is frozen; its host still accepts connections.",
		Hits: HitsLeader, Act: freeze(leader), For: long, Shims: all, Quick: true, Revoked: revokes},
	{Name: "leader-frozen-no-shims", About: "The leader's process is frozen; no member has a shim.",
		Hits: HitsLeader, Act: freeze(leader), For: long, Revoked: revokes},
	{Name: "leader-host-frozen", About: "The leader and its shim are frozen.",
		Hits: HitsLeader, Act: one(leader, fault.HostFrozen.Inject), For: long, Shims: all, Revoked: revokes},
	{Name: "leader-disk-hangs", About: "Writes to the leader's disk hang.",
		Hits: HitsLeader, Act: one(leader, fault.DiskHangs.Inject), For: long, Shims: all, Needs: Disks},
	{Name: "leader-unreachable", About: "Packets between the clients and the leader are dropped; its peers still reach it.",
		Hits: HitsLeader, Act: clients(leader, drop), For: long, Shims: all},
	{Name: "leader-flaps", About: "The current leader is partitioned for 3 s, five times.",
		Hits: HitsLeader, Act: repeat(5, cut(leader), 3*time.Second, time.Second), Shims: all},

	{Name: "two-followers-cut", About: "Two followers in a cluster of five are partitioned.",
		Hits: HitsFollower, Act: both(cut(follower), 0, cut(lastFollower)), For: long, Shims: all, Members: 5},
	{Name: "leader-and-follower-cut", About: "The leader and a follower in a cluster of five are partitioned.",
		Hits: HitsLeader, Act: both(cut(leader), 0, cut(follower)), For: long, Shims: all, Members: 5},
	{Name: "leader-and-follower-cut-no-shims", About: "The leader and a follower in a cluster of five are partitioned; no member has a shim.",
		Hits: HitsLeader, Act: both(cut(leader), 0, cut(follower)), For: long, Members: 5},
	{Name: "one-cut-one-frozen", About: "In a cluster of five, one follower is partitioned and another is frozen.",
		Hits: HitsFollower, Act: both(cut(follower), 0, freeze(lastFollower)), For: long, Shims: all, Members: 5},
	{Name: "second-cut-later", About: "In a cluster of five, one follower is partitioned, and another 3 s later.",
		Hits: HitsFollower, Act: both(cut(follower), 3*time.Second, cut(lastFollower)), For: long, Shims: all, Members: 5},

	{Name: "late-writes-follower", About: "A follower is partitioned while forty writers replace timed-out writes with newer values.",
		Hits: HitsFollower, Act: cut(follower), For: late, After: late, Shims: all, Writers: 40},
	{Name: "late-writes-leader", About: "The leader is partitioned while forty writers replace timed-out writes with newer values.",
		Hits: HitsLeader, Act: cut(leader), For: late, After: late, Shims: all, Writers: 40},
	{Name: "late-writes-dropped-follower", About: "A follower is partitioned; shims drop the official client's late writes too.",
		Hits: HitsFollower, Act: cut(follower), For: late, After: late, Shims: all, Writers: 40, Dropped: true, Needs: Resets},
	{Name: "late-writes-dropped-leader", About: "The leader is partitioned; shims drop the official client's late writes too.",
		Hits: HitsLeader, Act: cut(leader), For: late, After: late, Shims: all, Writers: 40, Dropped: true, Needs: Resets},
	{Name: "late-writes-compared", About: "A follower is partitioned while forty writers compare each key's mod revision.",
		Hits: HitsFollower, Act: cut(follower), For: long, Shims: all, Writers: 40, Compare: true, Quick: true},

	{Name: "gateway-follower-cut", About: "The follower that the gateway relays to is partitioned.",
		Hits: HitsFollower, Act: cut(follower), For: pastRelayTTL, MaxWait: relayFailover, profile: relayProfile, Gateway: follower, Quick: true, Exceptions: gatewayWatches},
	{Name: "gateway-leader-cut", About: "The leader, which the gateway relays to, is partitioned.",
		Hits: HitsLeader, Act: cut(leader), For: pastRelayTTL, MaxWait: relayFailover, profile: relayProfile, Gateway: leader, Exceptions: gatewayWatches},
	{Name: "gateway-follower-frozen", About: "The follower that the gateway relays to is frozen.",
		Hits: HitsFollower, Act: freeze(follower), For: pastRelayTTL, MaxWait: relayFailover, profile: relayProfile, Gateway: follower, Exceptions: gatewayWatches},
	{Name: "gateway-late-writes", About: "A follower is partitioned while forty writers use a gateway that prefers the leader.",
		Hits: HitsFollower, Act: cut(follower), For: late, After: late, Gateway: leader, Writers: 40},
	{Name: "gateway-elections", About: "The leadership moves 20 times while a client uses the gateway.",
		Act: repeat(20, transfer, 0, 500*time.Millisecond), Gateway: follower, Calm: true},
	{Name: "gateway-grpc-follower-cut", About: "A follower is partitioned while a client uses the gateway with --grpc.",
		Hits: HitsFollower, Act: cut(follower), For: long, Gateway: follower, GRPC: true},
	{Name: "gateway-grpc-leader-cut", About: "The leader is partitioned while a client uses the gateway with --grpc.",
		Hits: HitsLeader, Act: cut(leader), For: long, Gateway: leader, GRPC: true},
	{Name: "gateway-grpc-leader-and-follower-cut", About: "The leader and a follower of five are partitioned while a client uses the gateway with --grpc.",
		Hits: HitsLeader, Act: both(cut(leader), 0, cut(follower)), For: long, Gateway: leader, GRPC: true, Members: 5, LockRPCs: true, After: pastHold},
	{Name: "gateway-grpc-follower-frozen", About: "A follower is frozen while a client uses the gateway with --grpc.",
		Hits: HitsFollower, Act: freeze(follower), For: long, Gateway: follower, GRPC: true},

	{Name: "lock-rpcs-leader-cut", About: "The leader is partitioned while Lock and Campaign calls wait.",
		Hits: HitsLeader, Act: cut(leader), For: long, After: pastHold, Shims: all, LockRPCs: true},
	{Name: "lock-rpcs-follower-cut", About: "A follower is partitioned while Lock and Campaign calls wait.",
		Hits: HitsFollower, Act: cut(follower), For: long, After: pastHold, Shims: all, LockRPCs: true},
	{Name: "lock-rpcs-deadline-follower-cut", About: "A follower is partitioned while Lock and Campaign calls time out and are repeated.",
		Hits: HitsFollower, Act: cut(follower), For: long, After: pastHold, Shims: all, LockRPCs: true, lockDeadline: withinHold},
	{Name: "lock-rpcs-deadline-leader-cut", About: "The leader is partitioned while Lock and Campaign calls time out and are repeated.",
		Hits: HitsLeader, Act: cut(leader), For: long, After: pastHold, Shims: all, LockRPCs: true, lockDeadline: withinHold},
	{Name: "gateway-grpc-lock-rpcs-leader-cut", About: "The leader is partitioned while Lock and Campaign calls wait behind the gateway with --grpc.",
		Hits: HitsLeader, Act: cut(leader), For: long, After: pastHold, Gateway: leader, GRPC: true, LockRPCs: true},
	{Name: "gateway-grpc-lock-rpcs-follower-cut", About: "A follower is partitioned while Lock and Campaign calls wait behind the gateway with --grpc.",
		Hits: HitsFollower, Act: cut(follower), For: long, After: pastHold, Gateway: follower, GRPC: true, LockRPCs: true},
	{Name: "gateway-grpc-lock-rpcs-deadline-follower-cut", About: "A follower is partitioned while Lock and Campaign calls time out and are repeated behind the gateway with --grpc.",
		Hits: HitsFollower, Act: cut(follower), For: long, After: pastHold, Gateway: follower, GRPC: true, LockRPCs: true, lockDeadline: withinHold},
	{Name: "gateway-grpc-lock-rpcs-deadline-leader-cut", About: "The leader is partitioned while Lock and Campaign calls time out and are repeated behind the gateway with --grpc.",
		Hits: HitsLeader, Act: cut(leader), For: long, After: pastHold, Gateway: leader, GRPC: true, LockRPCs: true, lockDeadline: withinHold},

	{Name: "application-paused", About: "The applications are frozen for 1 s, ten times.",
		Act: repeat(10, pause, time.Second, 500*time.Millisecond), Shims: all, Calm: true, Quick: true, unsimulated: timersGoOn},
	{Name: "leadership-transferred", About: "The leadership moves 100 times.",
		Act: repeat(100, transfer, 0, 300*time.Millisecond), Shims: all, Calm: true},
	{Name: "leaders-killed", About: "Three leaders are killed and started again.",
		Hits: HitsLeader, Act: repeat(3, kill(leader), 2*time.Second, 2*time.Second), Shims: all, Calm: true},
	{Name: "follower-killed", About: "A follower is killed and started again.",
		Hits: HitsFollower, Act: kill(follower), For: 3 * time.Second, Shims: all, Calm: true},
	{Name: "rolling-restart", About: "The members restart one after the other.",
		Act: rolling(restart), Shims: all, Calm: true},
	{Name: "rolling-restart-drained", About: "The members restart in turn, each under 'quorumshim drain'.",
		Act: rolling(drained(restart)), Shims: all, Drained: true},
	{Name: "rolling-defragmentation", About: "The members defragment 300 MB, one after the other.",
		Hits: HitsLeader, Act: rolling(defragment), Shims: all, Data: 300, WritesWait: true, unsimulated: workTakesNoTime,
		Revoked: "a leader that defragments renews no lease"},
	{Name: "rolling-defragmentation-drained", About: "The members defragment 300 MB in turn, each under 'quorumshim drain'.",
		Act: rolling(drained(defragment)), Shims: all, Data: 300, Drained: true, unsimulated: workTakesNoTime},
	{Name: "member-added", About: "A learner joins and is promoted.",
		Act: grow, For: time.Second, Shims: all, Calm: true},
	{Name: "follower-replaced", About: "A member joins, a follower is removed.",
		Hits: HitsFollower, Act: replace(follower), For: 2 * time.Second, Shims: all, Calm: true},
	{Name: "leader-replaced", About: "A member joins, the leader is removed.",
		Hits: HitsLeader, Act: replace(leader), For: 2 * time.Second, Shims: all, Calm: true},
	{Name: "everybody-slow", About: "All members are frozen for 0.7 s, five times.",
		Act: repeat(5, every(freezeEtcd, thawEtcd), 700*time.Millisecond, time.Second), Shims: all, Calm: true},
	{Name: "machine-busy", About: "Busy loops compete for the CPUs that all members and applications share.",
		Act: busy, For: 30 * time.Second, Shims: all, Calm: true, unsimulated: workTakesNoTime},
	{Name: "answers-late", About: "Packets between the clients and all members are delayed by 1 s.",
		Act: clients(nil, cluster.Fault{Delay: time.Second}), For: long, Shims: all, Calm: true, Needs: Delays},
	{Name: "shim-frozen", About: "A shim is frozen for 2 s, five times; its member stays healthy.",
		Hits: HitsFollower, Act: repeat(5, one(follower, fault.ShimFrozen.Inject), 2*time.Second, time.Second), Shims: all, Calm: true},
	{Name: "shim-killed", About: "A shim is killed; its member stays healthy.",
		Hits: HitsFollower, Act: one(follower, fault.ShimKilled.Inject), For: long, Shims: all, Calm: true},
	{Name: "all-unreachable", About: "Packets between the clients and all members are dropped.",
		Act: clients(nil, drop), For: long, Shims: all, Calm: true, Apart: true},
	{Name: "shims-terminated", About: "All shims get SIGTERM at once; etcd stays healthy.",
		Act: every(terminateShim, restartShim), For: 7 * time.Second, Shims: all, Drained: true, Grey: true, MaxWait: time.Second},

	{Name: "follower-slow-disk", About: "Each fdatasync of a follower takes 0.3 s.",
		Hits: HitsFollower, Act: slowDisk(follower, 300*time.Millisecond), For: long, Shims: all, Grey: true, Needs: SlowDisks},
	{Name: "follower-low-bandwidth", About: "The links between a follower and its peers carry 600 kbit/s.",
		Hits: HitsFollower, Act: peers(follower, narrowPeerLink), For: long, Shims: all, Grey: true},
	{Name: "follower-packet-loss", About: "5% of the packets between a follower and its peers are lost.",
		Hits: HitsFollower, Act: peers(follower, lossy), For: long, Shims: all, Grey: true},
	{Name: "leader-slow-disk", About: "Each fdatasync of the leader takes 0.3 s.",
		Hits: HitsLeader, Act: slowDisk(leader, 300*time.Millisecond), For: long, Shims: all, Grey: true, Needs: SlowDisks},
	{Name: "leader-low-bandwidth", About: "The links between the leader and its peers carry 600 kbit/s.",
		Hits: HitsLeader, Act: peers(leader, narrowPeerLink), For: long, Shims: all, Grey: true},
	{Name: "leader-packet-loss", About: "5% of the packets between the leader and its peers are lost.",
		Hits: HitsLeader, Act: peers(leader, lossy), For: long, Shims: all, Grey: true},
	{Name: "client-low-bandwidth", About: "The links between the clients and each member carry 100 kbit/s.",
		Act: clients(nil, narrowClientLink), For: long, Shims: all, Grey: true},
	{Name: "client-packet-loss", About: "5% of the packets between the clients and all members are lost.",
		Act: clients(nil, lossy), For: long, Shims: all, Grey: true},

	{Name: "quiet-watches-stall", About: "After a compaction, a follower with quiet key and prefix watches is frozen for 1 s.",
		Hits: HitsFollower, Act: freeze(follower), Before: progressAge, For: time.Second, Shims: all, Grey: true},
	{Name: "quiet-watches-cut", About: "After a compaction, a follower with quiet key and prefix watches is partitioned.",
		Hits: HitsFollower, Act: cut(follower), Before: progressAge, For: long, Shims: all},
	{Name: "quiet-watches-crash", About: "After a compaction, a follower with quiet key and prefix watches is killed.",
		Hits: HitsFollower, Act: kill(follower), Before: progressAge, For: 3 * time.Second, Shims: all, Calm: true},

	{Name: "slow-leader-moved", About: "Each fdatasync of the leader takes 0.2 s; --move-slow-leader replaces it.",
		Hits: HitsLeader, Act: slowDisk(leader, slowSync), Before: 3 * time.Second, For: pastRecovery, Shims: all, Grey: true, Needs: SlowDisks, SlowLeader: LeaderMoves},
	{Name: "slow-leader-all-slow", About: "All disks are slow; --move-slow-leader keeps the leader.",
		Act: staysBecause(noFasterVoter, slowDisks(mildSync)), For: pastRecovery, Shims: all, Grey: true, Needs: SlowDisks, SlowLeader: LeaderStays},
	{Name: "slow-leader-spike", About: "The leader's disk is slow for 3 s; --move-slow-leader keeps the leader.",
		Hits: HitsLeader, Act: repeat(1, slowDisk(leader, 2*slowSync), 3*time.Second, 0), For: pastRecovery, Shims: all, Grey: true, Needs: SlowDisks, SlowLeader: LeaderStays},
	{Name: "slow-leader-cpu-overload", About: "The leader has exhausted its CPU quota; --move-slow-leader keeps it.",
		Hits: HitsLeader, Act: staysBecause(shortOfCPU, both(slowDisk(leader, throttledSync), 0, throttle)), For: pastRecovery, Shims: all, Grey: true, Needs: SlowDisks, SlowLeader: LeaderStays, unsimulated: workTakesNoTime},
	{Name: "slow-leader-fast-learner", About: "Only a learner has a fast disk; --move-slow-leader keeps the leader.",
		Act: staysBecause(noFasterVoter, both(slowDisks(mildSync), 0, addLearner)), For: pastRecovery, Shims: all, Grey: true, Needs: SlowDisks, SlowLeader: LeaderStays},
	{Name: "slow-leader-others-drain", About: "The leader is slow, but both followers drain; --move-slow-leader keeps it.",
		Hits: HitsLeader, Act: staysBecause(noFasterVoter, both(slowDisk(leader, slowSync), 0, both(drain(follower), 0, drain(lastFollower)))), ShimFlags: []string{"--drain-time", "1h"},
		For: pastRecovery, Shims: all, Grey: true, Needs: SlowDisks, SlowLeader: LeaderStays, followersDrain: true},
}
