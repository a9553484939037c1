package verdict

import (
	"context"
	"errors"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/raft/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// situation is one loss with its circumstances.
type situation struct {
	trial
	loss.Loss
}

type change func(*situation)

func situationOf(facts Facts, kind loss.Kind, r load.Record, others ...load.Record) situation {
	return situation{trial{Facts: facts, play: withElection(with(played(0, 0), others, nil))}, loss.Loss{Kind: kind, Record: r}}
}

func being(kind loss.Kind) change     { return func(s *situation) { s.Kind = kind } }
func saying(err error) change         { return func(s *situation) { s.Err = err.Error() } }
func byWorker(kind habit.Kind) change { return func(s *situation) { s.Worker = kind.Worker(0) } }
func between(from, to float64) change {
	return func(s *situation) { s.Begin, s.End = at(from), at(to) }
}
func beside(others ...load.Record) change {
	return func(s *situation) { s.play = withElection(with(played(0, 0), others, nil)) }
}
func byRPC(kind habit.Kind, what load.What) change {
	return func(s *situation) { s.Worker, s.What = kind.Worker(0), what; s.Kind, _ = loss.Of(s.Record) }
}
func given(facts Facts) change { return func(s *situation) { s.Facts = facts } }

func distant(f *Facts)       { f.Plan.RTT = 600 * time.Millisecond }
func lagging(f *Facts)       { f.Plan.Lag = 5 * time.Millisecond }
func shims(f *Facts)         { f.Plan.Shims = true }
func passwords(f *Facts)     { f.Plan.Auth = true }
func jwt(f *Facts)           { f.Plan.Auth, f.Plan.JWT = true, true }
func revoked(f *Facts)       { f.Plan.Auth, f.Plan.Obstacle = true, draw.PermissionRevoked }
func cannotConnect(f *Facts) { f.Plan.Obstacle = draw.CertificateExpired }
func seenByTCP(f *Facts)     { f.PacketsDropped = []habit.Period{f.Incidents[0].Period} }
func oneMember(f *Facts)     { f.Plan.Members = 1 }
func longTTL(f *Facts)       { f.Plan.App.TTL = time.Minute }

func stubsOn(v wire.Version) func(*Facts) {
	return func(f *Facts) { f.Plan.Habits.Stubs.Wire = wire.Habits{API: wire.JSON, Version: v} }
}

func stubsPoseAsClientv3(f *Facts) {
	stubsOn(wire.HTTP2)(f)
	f.Plan.Habits.Stubs.Wire.Headers = []wire.Header{{Name: rpctypes.MetadataClientAPIVersionKey, Value: "3.3"}}
}

func stubsPoseAsJava(f *Facts) {
	stubsOn(wire.HTTP2)(f)
	f.Plan.Habits.Stubs.Wire.Headers = []wire.Header{{Name: "user-agent", Value: "grpc-java-netty/1.70.0"}}
}

func loginPerCall(f *Facts) { f.Plan.Habits.Stubs.Wire.Usage.Login = wire.LoginPerCall }

func loginOnce(f *Facts) { f.Plan.Habits.Stubs.Wire.Usage.Login = wire.LoginOnce }

func farApart(f *Facts) { f.Plan.Peers.RTT = 80 * time.Millisecond }

func manyLeases(f *Facts) { f.Plan.Habits.Leases.Count = 100 }

func byName(f *Facts) { f.Plan.Topology = cluster.DNS }

func targetLeads(f *Facts) { f.Plan.TargetLeads = true }

func largeLists(f *Facts) {
	f.Plan.Habits.Lists = habit.Lists{Size: 1_000_000, Every: time.Second}
	f.Plan.Members = 3
	f.Steady = habit.Period{From: at(0), To: at(5)}
}

func hugeLists(f *Facts) { f.Plan.Habits.Lists.Size = 2 * hugeList }

func withShims(f *Facts) { f.Plan.Shims = true }

func lasts12s(f *Facts) { f.Incidents[0].To = at(12) }

func largeHeaders(f *Facts) {
	f.Plan.Habits.Stubs.Wire.Headers = []wire.Header{{Name: "x-claims", Value: strings.Repeat("c", 2000)}}
}

func filled(percent int, listTime time.Duration) func(*Facts) {
	return func(f *Facts) { f.Plan.Links = draw.Links{Percent: percent, ListTime: listTime} }
}

func revokedInFlight(f *Facts) { f.Revocation = habit.Period{From: at(1.5), To: at(1.5)} }

func thenStalls(f *Facts) {
	f.Incidents = append(f.Incidents, Incident{Kind: draw.Stall, Period: habit.Period{From: at(1), To: at(2)}})
}

func alsoResetsPassword(f *Facts) {
	f.Plan.Faults = append(f.Plan.Faults, draw.Fault{Kind: draw.PasswordReset})
}

func transfers(f *Facts) { f.Transfers = []Transfer{{Period: habit.Period{From: at(1), To: at(1.1)}}} }

func leaderStops(f *Facts) {
	transfers(f)
	f.Transfers[0].Stopping = true
}

func TestEachExceptionNeedsItsConditions(t *testing.T) {
	const library, relay, gateway = draw.New, draw.Gateway, draw.GRPCGateway
	call := func(err error) load.Record { return failure(load.Put, 1, 2, err) }
	wait := func(worker habit.Kind) load.Record { return of(worker, load.Record{Begin: at(1), End: at(3)}) }
	broken, givenUp, muchLater := call(io.EOF), call(context.DeadlineExceeded), between(20, 21)
	earlierRare := of(habit.Rare, failure(load.Put, -1, 0, context.DeadlineExceeded))
	inFlight := failure(load.Put, 0, 2, io.EOF)
	refusedConnection := load.Record{What: load.Disconnected, Begin: at(2), End: at(2)}
	unknownToken := of(habit.StubWatch, failure(load.Event, 2, 2, rpctypes.ErrInvalidAuthToken))
	staleStream := of(habit.Mutex, failure(load.Locked, 1, 2, rpctypes.ErrGRPCInvalidAuthToken))
	lastInTheRun := of(habit.Mutex, failure(load.Locked, 6, 7, rpctypes.ErrGRPCInvalidAuthToken))
	neverRenewed := of(habit.LateLease, load.Record{What: load.Lost, Key: habit.NeverRenewed, Begin: at(5), End: at(5)})
	rest := load.Record{Worker: "client", What: habit.Rested, Begin: at(2), End: at(20)}
	putAfterRest := of(habit.Put, load.Record{What: load.Put, Begin: at(20), End: at(21.8)})
	declared := situationOf(Facts{}, loss.Locks, broken)
	declared.Declared = []judge.Loss{judge.FailedWrites, judge.LostTime}
	officialTurn := func(seconds float64) load.Record {
		return of(habit.Mutex, load.Record{What: load.Locked, Begin: at(0), End: at(seconds)})
	}
	loneLeader := situationOf(Facts{}, loss.Time, of(habit.Mutex, load.Record{Begin: at(0), End: at(6)}))
	loneLeader.FollowersDrain, loneLeader.play = true, with(played(0, 0), nil, records{officialTurn(-1), officialTurn(4), officialTurn(7)})
	slowRead := situationOf(seed(library, draw.SlowDisks, byName, targetLeads), loss.Time, of(habit.Get, load.Record{Begin: at(0), End: at(5)}))
	slowRead.play = played(5, 3)
	lockRPCs := []change{byRPC(habit.LockRPC, load.Locked), byRPC(habit.Campaign, load.Locked), byRPC(habit.LockRPC, load.Unlocked), byRPC(habit.Campaign, load.Unlocked)}
	stalled := situationOf(seed(library, draw.LargePacketsLost, atLeader), loss.Writes, givenUp)
	stalled.play = played(0, 0)
	stalledAgain := situationOf(seed(library, draw.LargePacketsLost, atLeader, lasts12s), loss.Writes, failure(load.Put, 10, 11, context.DeadlineExceeded))
	stalledAgain.play = played(0, 0)
	stalledPut := func(begin, end float64) load.Record {
		return of(habit.Put, load.Record{What: load.Put, Begin: at(begin), End: at(end)})
	}
	stalledWait := situationOf(seed(library, draw.LargePacketsLost, atLeader, lasts12s), loss.Time, of(habit.Put, load.Record{Begin: at(0), End: at(12)}), stalledPut(0.1, 12))
	leftMember := call(errors.New("quorumwise: left etcd member 1"))
	failedList, list := of(habit.Lister, givenUp), of(habit.Lister, load.Record{Begin: at(1), End: at(2)})
	tested := map[Name]bool{}
	for _, c := range []struct {
		want      Name
		situation situation
		unless    []change // After any of these, no exception applies.
	}{
		{"the leader is lost", situationOf(seed(library, draw.Partition, atLeader, simulated), loss.Writes, failure(load.Put, 0.1, 2, io.EOF)), []change{
			being(loss.Reads), between(0.12, 2), between(-1, -0.5), saying(rpctypes.ErrInvalidAuthToken), given(seed(library, draw.Partition)), func(s *situation) { s.play.Elections = 0 }}},
		{"the leader is lost", situationOf(seed(library, draw.Partition, atLeader), loss.Writes, failure(load.Put, 0.2, 2, io.EOF)), []change{between(0.25, 2)}},
		{"the leader is lost", situationOf(seed(library, draw.Partition, atLeader), loss.Locks, of(habit.Mutex, failure(load.Locked, 0, 2, io.EOF))), lockRPCs},
		{"the leader is lost", situationOf(seed(gateway, draw.Partition, atLeader), loss.Writes, of(habit.LockRPC, failure(load.Granted, 0, 2, io.EOF))), lockRPCs},
		{"the leader is lost", situationOf(seed(relay, draw.Partition, atLeader), loss.Locks, lockRPC(0, load.Locked, 0, 2, io.EOF)), nil},
		{"etcd drops a write in a leader transfer", situationOf(seed(gateway, draw.LeaderMove, leaderStops), loss.Writes, givenUp), lockRPCs},
		{"a connection is reset for an abandoned write", situationOf(seed(library, draw.NetworkGone, seenByTCP, cannotConnect), loss.Writes, broken, givenUp, closedAt(2)), lockRPCs},
		{"the leader stalls beyond a lease's TTL", situationOf(seed(library, draw.Stall, atLeader), loss.Locks, lockRPC(0, load.Locked, 0, 7, concurrency.ErrElectionNotLeader)), []change{saying(io.EOF)}},
		{"the gateway restarts", situationOf(seed(gateway, draw.GatewayRestart), loss.Locks, lockRPC(0, load.Locked, 0, 2, io.EOF)), []change{muchLater}},
		{"the leader is lost", situationOf(seed(library, draw.Partition, atLeader, distant), loss.Writes, broken), []change{between(3, 4)}},
		{"the leader is lost", situationOf(seed(library, draw.Partition, atLeader), loss.Time, wait(habit.Mutex), of(habit.Mutex, inFlight)), []change{
			byWorker(habit.Put), beside(inFlight), beside(of(habit.Mutex, broken)), between(3, 5), between(1, 7)}},
		{"the leader is lost", situationOf(seed(library, draw.RollingRestart, atLeader), loss.Writes, failure(load.Put, 4, 5, io.EOF)), []change{muchLater}},
		{"the leader is lost", situationOf(seed(gateway, draw.RollingRestart, atLeader, distant), loss.Time, wait(habit.Txn), of(habit.Txn, broken)), []change{
			beside(), beside(of(habit.Put, broken)), func(s *situation) { s.play.Ended, s.End = at(30), at(20) },
			given(seed(gateway, draw.RollingRestart, atLeader)), given(seed(gateway, draw.Partition, atLeader, distant))}},
		{"etcd drops a write in a leader transfer", situationOf(seed(relay, draw.LeaderMove, transfers), loss.Writes, call(raft.ErrProposalDropped)), []change{
			being(loss.Reads), between(0.9, 2), between(1.2, 2), saying(io.EOF), given(seed(library, draw.LeaderMove, leaderStops))}},
		{"etcd drops a write in a leader transfer", situationOf(seed(library, draw.LeaderMove, leaderStops), loss.Writes, givenUp), []change{
			being(loss.Reads), given(seed(library, draw.LeaderMove, transfers)), given(seed(gateway, draw.LeaderMove, transfers))}},
		{"etcd drops a write in a leader transfer", situationOf(seed(relay, draw.LeaderMove, transfers), loss.Time, wait(habit.Mutex), of(habit.Mutex, givenUp)), []change{
			byWorker(habit.Put), beside(givenUp), beside(of(habit.Mutex, broken)), between(1, 5)}},
		{"the leader stalls beyond a lease's TTL", situationOf(seed(library, draw.Stall, atLeader), loss.Leases, broken), []change{
			being(loss.Reads), given(seed(library, draw.Stall)), given(seed(library, draw.Stall, atLeader, longTTL))}},
		{"the TCP relay reconnects", situationOf(seed(relay, draw.Stall), loss.Writes, broken, closedAt(2)), []change{
			between(5, 6), beside(), being(loss.Leases), given(seed(gateway, draw.Stall)), func(s *situation) { s.Calm = true }}},
		{"the TCP relay reconnects", situationOf(seed(relay, draw.Stall), loss.Watches, call(rpctypes.ErrCompacted), closedAt(0.5)), []change{
			saying(io.EOF), beside()}},
		{"the TCP relay reconnects", situationOf(seed(relay, draw.Stall, cannotConnect), loss.Leases, broken, closedAt(0.5)), []change{
			between(0, 0), beside(refusedConnection)}},
		{"a connection is reset for an abandoned write", situationOf(seed(library, draw.NetworkGone, seenByTCP, cannotConnect), loss.Reads, broken, givenUp, closedAt(2)), []change{
			given(seed(library, draw.NetworkGone, seenByTCP)), given(seed(library, draw.NetworkGone, cannotConnect)),
			beside(givenUp), beside(failure(load.Get, 1, 2, context.DeadlineExceeded), closedAt(2))}},
		{"a connection is reset for an abandoned write", situationOf(seed(gateway, draw.Stall, simulated, compacted), loss.QuietWatches, call(rpctypes.ErrCompacted), givenUp), []change{
			given(seed(gateway, draw.Stall, compacted)), given(seed(gateway, draw.Stall, simulated)), beside(), saying(io.EOF)}},
		{"the RTT has jumped", situationOf(seed(library, draw.Stall, distant, shims), loss.Writes, of(habit.Rare, givenUp), earlierRare, earlierRare), []change{
			between(1, 3), byWorker(habit.Put), saying(io.EOF), beside(earlierRare, earlierRare, earlierRare), given(seed(library, draw.Stall, distant)), given(seed(library, draw.Stall, shims))}},
		{"the RTT has jumped", situationOf(seed(library, draw.Stall, distant), loss.Writes, of(habit.Rare, failure(load.Put, -3, -2, context.DeadlineExceeded))), []change{
			between(1, 2), between(-3, -1), byWorker(habit.Put), beside(of(habit.Rare, failure(load.Put, -5, -4, context.DeadlineExceeded))), given(seed(library, draw.Stall))}},
		{"a distant member restarts", situationOf(seed(library, draw.RestartAndLead, distant), loss.Time, wait(habit.Mutex)), []change{
			between(1, 9), byWorker(habit.Get), given(seed(library, draw.RestartAndLead))}},
		{"the deadline has no room for a login", situationOf(seed(library, draw.Restart, passwords, distant), loss.Writes, givenUp), []change{
			between(1, 3), saying(io.EOF), given(seed(library, draw.Restart, jwt, distant))}},
		{"a member does not know a new token yet", situationOf(seed(library, draw.Stall), loss.Watches, failure(load.Event, -1, -1, rpctypes.ErrInvalidAuthToken)), []change{
			between(1, 1), being(loss.Writes), saying(io.EOF)}},
		{"a password is set between a login and its call", situationOf(seed(gateway, draw.PasswordReset, jwt, loginPerCall), loss.Writes, of(habit.StubPut, call(rpctypes.ErrAuthOldRevision))), []change{
			between(6.1, 7), saying(io.EOF), byWorker(habit.Put), given(seed(gateway, draw.PasswordReset, jwt)), given(seed(gateway, draw.Stall, jwt, loginPerCall))}},
		{"a change of roles costs a login", situationOf(seed(library, draw.Stall, distant, revokedInFlight), loss.Time, wait(habit.Put)), []change{
			between(1, 5), between(2, 4), byWorker(habit.Get), given(seed(library, draw.Stall, distant)), given(seed(library, draw.Stall, revokedInFlight))}},
		{"a change of roles costs a login", situationOf(seed(library, draw.UsersChange, jwt, distant, thenStalls), loss.Leases, broken), []change{
			muchLater, being(loss.Reads), given(seed(library, draw.UsersChange, jwt, distant)), given(seed(library, draw.UsersChange, jwt, thenStalls)),
			given(seed(library, draw.UsersChange, passwords, distant, thenStalls)), given(seed(library, draw.UsersChange, jwt, distant, thenStalls, longTTL))}},
		{"a read's deadline ends just after an election", situationOf(seed(gateway, draw.Partition, atLeader), loss.Reads, of(habit.StubGet, failure(load.Get, 0, 1.3, context.DeadlineExceeded))), []change{
			between(0, 1.6), between(2, 2.3), saying(io.EOF), byWorker(habit.Get), func(s *situation) { s.play.Elections = 0 }}},
		{"clientv3 logs in for a watch during an election", situationOf(seed(relay, draw.Restart, atLeader, passwords), loss.Watches, call(rpctypes.ErrLeaderChanged)), []change{
			muchLater, being(loss.Reads), saying(io.EOF), given(seed(relay, draw.Restart, atLeader)), given(seed(relay, draw.Restart, passwords)),
			given(seed(gateway, draw.Restart, atLeader, passwords)), given(seed(library, draw.Restart, atLeader, passwords))}},
		{"the gateway restarts", situationOf(seed(gateway, draw.GatewayRestart), loss.Writes, broken), []change{
			between(9, 10), being(loss.Watches), being(loss.QuietWatches)}},
		{"the gateway restarts", situationOf(seed(gateway, draw.GatewayRestart, compacted, lagging), loss.QuietWatches, call(rpctypes.ErrCompacted)), []change{
			muchLater, saying(io.EOF), being(loss.Watches), func(s *situation) { s.play.Fault = at(-1) },
			given(seed(gateway, draw.GatewayRestart, compacted)), given(seed(gateway, draw.GatewayRestart, lagging))}},
		{"the gateway restarts", situationOf(seed(gateway, draw.GatewayRestart, distant), loss.Leases, broken), []change{
			muchLater, given(seed(gateway, draw.GatewayRestart, distant, longTTL)), given(seed(gateway, draw.GatewayRestart))}},
		{"the gateway restarts", situationOf(seed(gateway, draw.GatewayRestart, longTTL), loss.Writes, failure(load.Renewed, 20, 20, io.EOF)), []change{
			between(30, 30), given(seed(gateway, draw.GatewayRestart))}},
		{"the gateway tries an invalid token at each member", situationOf(seed(gateway, draw.Stall, jwt, distant), loss.Leases, failure(load.Lost, 302, 302, io.EOF)), []change{
			muchLater, between(320, 320), being(loss.Reads), given(seed(gateway, draw.Stall, jwt)), given(seed(gateway, draw.Stall, jwt, distant, longTTL))}},
		{"the gateway tries an invalid token at each member", situationOf(seed(gateway, draw.PasswordReset, passwords, distant), loss.Leases, broken), []change{
			muchLater, being(loss.Reads), given(seed(gateway, draw.PasswordReset, passwords)), given(seed(gateway, draw.PasswordReset, jwt, distant)),
			given(seed(library, draw.PasswordReset, passwords, distant)), given(seed(gateway, draw.PasswordReset, passwords, distant, longTTL))}},
		{"the gateway tries an invalid token at each member", situationOf(seed(gateway, draw.PasswordReset, passwords, distant), loss.Time, wait(habit.StubWatch), unknownToken), []change{
			func(s *situation) { s.play.Ended, s.End = at(30), at(20) }, byWorker(habit.StubGet), beside(), beside(unknownToken, of(habit.StubWatch, failure(load.Event, 3, 3, io.EOF))),
			func(s *situation) { byWorker(habit.Watch)(s); beside(of(habit.Watch, unknownToken))(s) },
			given(seed(gateway, draw.PasswordReset, passwords)), given(seed(gateway, draw.Stall, passwords, distant))}},
		{"the gateway tries an invalid token at each member", situationOf(seed(gateway, draw.PasswordReset, passwords, distant), loss.Time, wait(habit.Mutex)), []change{
			between(1, 16), muchLater, byWorker(habit.Put), given(seed(gateway, draw.PasswordReset, passwords)), given(seed(gateway, draw.Stall, passwords, distant))}},
		{"a client of the gateway cannot log in again", situationOf(seed(gateway, draw.Stall, jwt), loss.Watches, of(habit.StubWatch, failure(load.Event, 320, 320, rpctypes.ErrInvalidAuthToken))), []change{
			muchLater, given(seed(gateway, draw.Stall, passwords))}},
		{"only a slow leader is left", loneLeader, []change{
			between(0, 8.5), byWorker(habit.Put), being(loss.Locks), func(s *situation) { s.FollowersDrain = false }}},
		{"a NAT forgets the gateway's connections", situationOf(seed(gateway, draw.NATForgets, stubsOn(wire.HTTP11)), loss.Reads, of(habit.StubGet, givenUp)), []change{
			muchLater, between(-2, -1), byWorker(habit.Get), given(seed(gateway, draw.NATForgets, stubsOn(wire.HTTP2))), given(seed(gateway, draw.Stall, stubsOn(wire.HTTP11)))}},
		{"the gateway waits for a member", situationOf(seed(gateway, draw.Restart, oneMember), loss.Time, wait(habit.StubGet)), []change{
			muchLater, byWorker(habit.StubWatch), given(seed(gateway, draw.Restart))}},
		{"the gateway keeps a stream of clientv3 or Java waiting", situationOf(seed(gateway, draw.Restart, oneMember, stubsPoseAsJava), loss.Time, wait(habit.StubLease)), []change{
			muchLater, being(loss.Leases), byWorker(habit.Watch), given(seed(gateway, draw.Restart, stubsPoseAsJava))}},
		{"the gateway keeps a stream of clientv3 or Java waiting", situationOf(seed(gateway, draw.Restart, oneMember, stubsPoseAsClientv3), loss.Time, wait(habit.StubWatch)), []change{
			muchLater, being(loss.Watches), byWorker(habit.Watch), given(seed(gateway, draw.Restart, oneMember)), given(seed(gateway, draw.Restart, stubsPoseAsClientv3))}},
		{"a call after a rest meets a forgotten token", situationOf(seed(gateway, draw.RestartAndLead, passwords, distant), loss.Time,
			of(habit.Put, load.Record{Begin: at(1), End: putAfterRest.End}), rest, putAfterRest), []change{
			between(1, 23), between(7, 21.8), beside(putAfterRest), beside(rest),
			given(seed(gateway, draw.RestartAndLead, passwords)), given(seed(gateway, draw.RestartAndLead, jwt, distant))}},
		{"the gateway looks for a member that knows the token", situationOf(seed(gateway, draw.RestartAndLead, passwords, distant), loss.Time, wait(habit.StubPut)), []change{
			between(1, 4), byWorker(habit.Put), given(seed(gateway, draw.RestartAndLead, distant))}},
		{"the gateway looks for a member that knows the token", situationOf(seed(gateway, draw.RestartAndLead, passwords, distant), loss.Time,
			of(habit.StubRereader, load.Record{Begin: at(1), End: at(3.7)}), of(habit.StubRereader, load.Record{What: load.Granted, Begin: at(1.3), End: at(3.1)})), []change{
			beside(), between(1, 5)}},
		{"the gateway hands a stream over", situationOf(seed(gateway, draw.PasswordReset, passwords), loss.ExtraProgress, load.Record{}), []change{
			given(seed(gateway, draw.Stall, passwords)), given(seed(library, draw.PasswordReset, passwords))}},
		{"the gateway hands a stream over", situationOf(seed(gateway, draw.GatewayRestart, compacted), loss.ExtraProgress, load.Record{}), []change{
			given(seed(gateway, draw.GatewayRestart))}},
		{"the gateway reopens a stream for a refused watch", situationOf(seed(gateway, draw.Stall, revoked), loss.Time, wait(habit.Watch)), []change{
			between(1, 6), muchLater, byWorker(habit.Get), given(seed(library, draw.Stall, revoked))}},
		{"a client of the gateway cannot log in again", situationOf(seed(gateway, draw.Stall, revoked), loss.Watches, of(habit.StubWatch, call(rpctypes.ErrAuthOldRevision))), []change{
			byWorker(habit.Watch), saying(io.EOF), given(seed(gateway, draw.RestartAndLead, passwords))}},
		{"clientv3 waits for a mutex with an old token", situationOf(seed(gateway, draw.PasswordReset, passwords), loss.Locks, of(habit.Mutex, call(rpctypes.ErrGRPCInvalidAuthToken))), []change{
			saying(rpctypes.ErrInvalidAuthToken), given(seed(library, draw.PasswordReset, passwords))}},
		{"clientv3 waits for a mutex with an old token", situationOf(seed(gateway, draw.PasswordReset, passwords), loss.Time, of(habit.Mutex, load.Record{Begin: at(1), End: at(21)}), staleStream, rest), []change{
			func(s *situation) { s.play.Ended, s.End = at(30), at(23) }, between(3, 21), beside(staleStream), beside(of(habit.Mutex, broken), rest), byWorker(habit.Put), given(seed(library, draw.PasswordReset, passwords))}},
		{"clientv3 waits for a mutex with an old token", situationOf(seed(gateway, draw.PasswordReset, passwords), loss.Time, of(habit.Mutex, load.Record{Begin: at(5.5), End: at(12)}), lastInTheRun), []change{
			between(1, 12), beside(of(habit.Mutex, failure(load.Locked, 5.5, 6, io.EOF)), lastInTheRun)}},
		{"clientv3 waits for a mutex with an old token", situationOf(seed(gateway, draw.NetworkGone, jwt, alsoResetsPassword), loss.Time, of(habit.Mutex, load.Record{Begin: at(1), End: at(12)}), lastInTheRun), []change{
			given(seed(gateway, draw.Partition, jwt, alsoResetsPassword))}},
		{"clientv3 hides an error from a slow reader", situationOf(seed(gateway, draw.Stall), loss.Watches, of(habit.SlowReader, call(errors.New(habit.ClosedSilently)))), []change{
			saying(io.EOF), given(seed(library, draw.Stall))}},
		{"a write is sent before a stall shows", stalled, append([]change{
			being(loss.Reads), being(loss.Leases), being(loss.Time), between(2.1, 4), between(-1, -0.5), saying(rpctypes.ErrInvalidAuthToken),
			given(seed(library, draw.LargePacketsLost)), given(seed(library, draw.NarrowLink, atLeader))}, lockRPCs...)},
		{"lists leave the links no slack", situationOf(seed(library, draw.FullLinks, filled(90, 2*time.Second)), loss.Reads, of(habit.Lister, givenUp)), []change{
			muchLater, saying(io.EOF), byWorker(habit.Get),
			given(seed(library, draw.FullLinks, filled(80, 2*time.Second))), given(seed(library, draw.FullLinks, filled(90, time.Second)))}},
		{"lists leave the links no slack", situationOf(seed(library, draw.FullLinks, filled(70, 3*time.Second)), loss.Reads, failedList, failedList, list, list, list, list), []change{
			beside(failedList, list, list, list), given(seed(library, draw.FullLinks, filled(70, 2*time.Second)))}},
		{"roles change between a login and its call", situationOf(seed(gateway, draw.Stall, revokedInFlight), loss.Writes, of(habit.StubPut, call(rpctypes.ErrAuthOldRevision))), []change{
			between(2, 3), byWorker(habit.Put), saying(rpctypes.ErrInvalidAuthToken)}},
		{"a client that logs in once has lost its token", situationOf(seed(gateway, draw.Stall, jwt, revoked, loginOnce), loss.Reads, of(habit.StubHasty, call(rpctypes.ErrAuthOldRevision))), []change{
			byWorker(habit.Get), saying(rpctypes.ErrInvalidAuthToken), given(seed(gateway, draw.Stall, jwt, revoked)),
			given(seed(gateway, draw.Stall, revoked, loginOnce)), given(seed(gateway, draw.Stall, jwt, loginOnce))}},
		{"the gateway waits for a member to catch up", situationOf(seed(gateway, draw.Stall, farApart), loss.Latency,
			of(habit.LateWatch, load.Record{What: habit.Exchanged, Begin: at(-1), End: at(-0.7)})), []change{
			between(-1, -0.5), being(loss.Reads), func(s *situation) { s.What = load.Get }, given(seed(gateway, draw.Stall)), given(seed(library, draw.Stall, farApart))}},
		{"the gateway waits for a member", situationOf(seed(gateway, draw.Outage), loss.Time, wait(habit.StubGet)), []change{muchLater}},
		{"the gateway reopens a stream for a refused watch", situationOf(seed(gateway, draw.Outage, revoked), loss.Time, of(habit.Watch, load.Record{Begin: at(0), End: at(8)})), []change{
			between(0, 11), given(seed(gateway, draw.Stall, revoked))}},
		{"an outage precedes a lease's first renewal", situationOf(seed(library, draw.StallAll), loss.Leases, neverRenewed), []change{
			between(7, 7), func(s *situation) { s.Key = "" }, given(seed(library, draw.Stall))}},
		{"the TCP relay renews at a follower", situationOf(seed(relay, draw.Stall, farApart, manyLeases), loss.Leases, of(habit.LeaseHolder, broken)), []change{
			byWorker(habit.StubLease), being(loss.Writes), given(seed(relay, draw.Stall, farApart)), given(seed(relay, draw.Stall, manyLeases)),
			given(seed(gateway, draw.Stall, farApart, manyLeases))}},
		{"a client that logs in once has lost its token", situationOf(seed(gateway, draw.Outage, passwords, loginOnce), loss.Writes, of(habit.StubLease, call(rpctypes.ErrInvalidAuthToken))), []change{
			saying(io.EOF), between(-2, -1), given(seed(gateway, draw.Outage, passwords)), given(seed(gateway, draw.Restart, passwords, loginOnce))}},
		{"clientv3 adds a watch with an old token", situationOf(seed(gateway, draw.PasswordReset, passwords), loss.Reads, of(habit.LateWatch, call(rpctypes.ErrInvalidAuthToken))), []change{
			saying(io.EOF), byWorker(habit.Get), given(seed(gateway, draw.Outage, passwords)), given(seed(library, draw.PasswordReset, passwords))}},
		{"a new client writes before it has found the members", situationOf(seed(library, draw.Partition, byName), loss.Writes, of(habit.Command, call(errors.New("quorumwise: left etcd member 1")))), []change{
			muchLater, saying(io.EOF), byWorker(habit.Put), given(seed(library, draw.Partition)), given(seed(gateway, draw.Partition, byName))}},
		{"a new client writes at a follower that crashes", situationOf(seed(library, draw.Restart, distant), loss.Writes, of(habit.Command, broken)), []change{
			muchLater, saying(context.DeadlineExceeded), byWorker(habit.Put), given(seed(library, draw.Restart)),
			given(seed(gateway, draw.Restart, distant)), given(seed(library, draw.Partition, distant))}},
		{"a new client writes at a follower that crashes", situationOf(seed(library, draw.Restart, distant), loss.Writes, of(habit.Command, failure(load.Put, 4, 5, io.EOF))), []change{
			given(seed(library, draw.Restart, distant, atLeader))}},
		{"reads spread to followers with slow disks", slowRead, []change{
			between(0, 6.5), between(20, 22), being(loss.Reads), byWorker(habit.Put), given(seed(library, draw.SlowDisks, byName)),
			given(seed(library, draw.SlowDisks, targetLeads)), given(seed(relay, draw.SlowDisks, byName, targetLeads)),
			given(seed(library, draw.Stall, byName, targetLeads))}},
		{"reads spread to followers with slow disks", situationOf(slowRead.Facts, loss.Reads, failedList), []change{
			muchLater, saying(io.EOF), byWorker(habit.Get), given(seed(library, draw.SlowDisks, byName))}},
		{"a write is sent before a stall shows", stalledAgain, []change{between(5, 9), between(12.1, 13), given(stalled.Facts)}},
		{"a write is sent before a stall shows", stalledWait, []change{beside(stalledPut(3, 12)), beside(stalledPut(0.1, 11)), byWorker(habit.Txn)}},
		{"the leader stalls beyond a lease's TTL", situationOf(seed(library, draw.StallAll, lasts12s), loss.Locks, of(habit.Mutex, call(rpctypes.ErrLeaseNotFound))), []change{
			being(loss.Leases), saying(io.EOF), given(seed(library, draw.StallAll, lasts12s, longTTL))}},
		{"a connection's window has yet to grow", situationOf(seed(library, draw.Stall, byName, distant, largeLists), loss.Latency, list), []change{
			between(3, 4), between(1, 20), byWorker(habit.Get), given(seed(library, draw.Stall, distant, largeLists)), given(seed(library, draw.Stall, byName, distant))}},
		{"only the requests on a connection are stuck", situationOf(seed(gateway, draw.LargePacketsLost, largeHeaders), loss.Reads, givenUp), []change{
			muchLater, saying(io.EOF), being(loss.Leases), given(seed(gateway, draw.LargePacketsLost)),
			given(seed(library, draw.LargePacketsLost, largeHeaders)), given(seed(gateway, draw.NarrowLink, largeHeaders))}},
		{"only the requests on a connection are stuck", situationOf(seed(library, draw.LargePacketsLost, manyLeases), loss.Reads, givenUp), []change{
			muchLater, being(loss.Leases), given(seed(library, draw.LargePacketsLost))}},
		{"a NAT forgets the gateway's connections", situationOf(seed(gateway, draw.NATForgets), loss.Writes, of(habit.Command, givenUp)), []change{
			muchLater, given(seed(library, draw.NATForgets))}},
		{"a short lease has no room for a login", situationOf(seed(gateway, draw.RollingRestart, passwords, distant), loss.Leases, broken), []change{
			muchLater, byWorker(habit.LeaseHolder), given(seed(gateway, draw.RollingRestart, passwords)), given(seed(gateway, draw.RollingRestart, jwt, distant)),
			given(seed(gateway, draw.RollingRestart, passwords, distant, longTTL)), given(seed(library, draw.RollingRestart, passwords, distant))}},
		{"a short lease has no room for a login", situationOf(seed(gateway, draw.Outage, passwords, distant), loss.Leases, of(habit.LateLease, broken)), []change{
			muchLater, given(seed(gateway, draw.Outage, passwords)), given(seed(gateway, draw.Outage, distant))}},
		{"a write is given up at a member that only stalls", situationOf(seed(library, draw.StallAll, farApart, withShims), loss.Writes, leftMember), []change{
			muchLater, saying(io.EOF), being(loss.Reads), given(seed(library, draw.StallAll, farApart)), given(seed(library, draw.StallAll, withShims))}},
		{"a write is given up at a member that only stalls", situationOf(seed(library, draw.Drain, thenStalls), loss.Writes, leftMember), []change{
			given(seed(library, draw.Drain)), given(seed(library, draw.Stall))}},
		{"lists leave the links no slack", situationOf(seed(library, draw.FullLinks, filled(70, 3*time.Second), hugeLists), loss.Reads, failedList, failedList, list), []change{
			beside(failedList), given(seed(library, draw.FullLinks, filled(70, 2*time.Second), hugeLists))}},
		{"the scenario declares it", declared, []change{being(loss.Reads), being(loss.Time)}},
	} {
		tested[c.want] = true
		if got := c.situation.exceptionFor(load.Ours, c.situation.Loss); got != c.want {
			t.Errorf("%s: got the exception %q, want %q", c.situation.Kind, got, c.want)
		}
		for i, change := range c.unless {
			s := c.situation
			change(&s)
			if got := s.exceptionFor(load.Ours, s.Loss); got != "" {
				t.Errorf("%s where %s: after change %d, got the exception %q, want none", c.situation.Kind, c.want, i, got)
			}
		}
	}
	for _, e := range exceptions {
		if !tested[e.name] {
			t.Errorf("the exception %q has no case here", e.name)
		}
	}
}

func TestAWaitIsExceptedOnlyForAFailedCallOfItsOwnApplication(t *testing.T) {
	dropped := records{of(habit.Mutex, failure(load.Put, 1, 2, context.DeadlineExceeded))}
	wait := loss.Loss{Kind: loss.Time, Record: of(habit.Mutex, load.Record{Begin: at(1), End: at(2)})}
	s := trial{Facts: seed(draw.Gateway, draw.LeaderMove, transfers), play: with(played(0, 0), nil, dropped)}
	if s.exceptionFor(load.Official, wait) == "" {
		t.Error("the official client's wait for its dropped write has no exception")
	}
	if got := s.exceptionFor(load.Ours, wait); got != "" {
		t.Errorf("our wait has the exception %q for a write of the official client", got)
	}
}

func TestTheOfficialClientsWaitForARefusedMutexStillExcusesOurs(t *testing.T) {
	refused := records{of(habit.Mutex, failure(load.Locked, 1, 2, rpctypes.ErrGRPCInvalidAuthToken))}
	wait := loss.Loss{Kind: loss.Time, Record: of(habit.Mutex, load.Record{Begin: at(1), End: at(3)})}
	s := trial{Facts: seed(draw.GRPCGateway, draw.PasswordReset, passwords), play: with(played(0, 0), refused, refused)}
	if ours, official := s.exceptionFor(load.Ours, wait), s.exceptionFor(load.Official, wait); ours == "" || official != "" {
		t.Errorf("got the exceptions %q and %q, want one for our wait only", ours, official)
	}
}

func TestEachExceptionIsExplainedOnce(t *testing.T) {
	read := func(name string) string {
		page, err := os.ReadFile("../../../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(page)
	}
	const heading = "What your application must handle"
	_, common, _ := strings.Cut(read("guarantees.md"), "\n## "+heading+"\n")
	common, _, _ = strings.Cut(common, "\n## ")
	entries := common + read("limits.md")
	for _, e := range exceptions {
		if (e.manual == "") == (e.explanation == "") {
			t.Errorf("%s needs either an entry in the manual or an explanation", e.name)
		}
		if e.manual != "" && !regexp.MustCompile(`\n(- \*\*)?`+regexp.QuoteMeta(e.manual)).MatchString(entries) {
			t.Errorf("%s: no entry of docs/limits.md, or under %q in docs/guarantees.md, begins with %q", e.name, heading, e.manual)
		}
	}
}

func TestAnExceptionMarksOnlyItsLossAndDropsNoRecord(t *testing.T) {
	p := withElection(with(played(0, 0), records{failure(load.Put, 0, 1, io.EOF), failure(load.Put, -1, -1, io.EOF)}, nil))
	want := slices.Clone(p.Apps[load.Ours])
	want[0].Excepted = "the leader is lost"

	got := Judge(p, Expectation{Grey: true}, seed(draw.New, draw.StallInTurn, atLeader))

	expect(t, "the earlier write", got, Failed, "failed writes: 1, official client 0")
	if !slices.Equal(got.Play.Apps[load.Ours], want) || p.Apps[load.Ours][0].Excepted != "" {
		t.Errorf("the records begin with %v, want a copy that begins with %v", got.Play.Apps[load.Ours][:2], want[:2])
	}
}
