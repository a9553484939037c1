package verdict

import (
	"context"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/raft/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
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

func transfers(f *Facts) { f.Transfers = []Transfer{{Period: habit.Period{From: at(1), To: at(1.1)}}} }

func leaderStops(f *Facts) {
	transfers(f)
	f.Transfers[0].Stopping = true
}

func TestEachExceptionNeedsItsConditions(t *testing.T) {
	call := func(err error) load.Record { return failure(load.Put, 1, 2, err) }
	wait := func(worker habit.Kind) load.Record { return of(worker, load.Record{Begin: at(1), End: at(3)}) }
	broken, givenUp := call(io.EOF), call(context.DeadlineExceeded)
	declared := situationOf(named(), loss.Locks, broken)
	declared.Declared = []judge.Loss{judge.FailedWrites, judge.Loss(loss.Time)}
	revoked := situationOf(named(), loss.Locks, lockRPC(0, load.Locked, 0, 7, concurrency.ErrElectionNotLeader))
	revoked.Revoked = true
	officialTurn := func(seconds float64) load.Record {
		return of(habit.Mutex, load.Record{What: load.Locked, Begin: at(0), End: at(seconds)})
	}
	loneLeader := situationOf(named(), loss.Time, of(habit.Mutex, load.Record{Begin: at(0), End: at(6)}))
	loneLeader.FollowersDrain, loneLeader.play = true, with(played(0, 0), nil, records{officialTurn(-1), officialTurn(4), officialTurn(7)})
	lockRPCs := []change{byRPC(habit.LockRPC, load.Locked), byRPC(habit.Campaign, load.Locked), byRPC(habit.LockRPC, load.Unlocked), byRPC(habit.Campaign, load.Unlocked)}
	onlyStalls := func(s *situation) { s.play.Elections, s.WritesWait = 0, true }
	tested := map[Name]bool{}
	for _, c := range []struct {
		want      Name
		situation situation
		unless    []change // After any of these, no exception applies.
	}{
		{"the leader is lost", situationOf(named(atLeader, simulated), loss.Writes, failure(load.Put, 0.1, 2, io.EOF)), []change{
			being(loss.Reads), between(0.12, 2), between(-1, -0.5), saying(rpctypes.ErrInvalidAuthToken), given(named()), onlyStalls}},
		{"the leader is lost", situationOf(named(atLeader), loss.Writes, failure(load.Put, 0.2, 2, io.EOF)), []change{between(0.25, 2)}},
		{"the leader is lost", situationOf(named(atLeader), loss.Locks, of(habit.Mutex, failure(load.Locked, 0, 2, io.EOF))), lockRPCs},
		{"the leader is lost", situationOf(named(atLeader), loss.Writes, of(habit.LockRPC, failure(load.Granted, 0, 2, io.EOF))), lockRPCs},
		{"the leader is lost", situationOf(named(relayed, atLeader), loss.Locks, lockRPC(0, load.Locked, 0, 2, io.EOF)), nil},
		{"etcd drops a write in a leader transfer", situationOf(named(leaderStops), loss.Writes, givenUp), append([]change{
			being(loss.Reads), given(named(transfers))}, lockRPCs...)},
		{"etcd drops a write in a leader transfer", situationOf(named(relayed, transfers), loss.Writes, call(raft.ErrProposalDropped)), []change{
			being(loss.Reads), between(0.9, 2), between(1.2, 2), saying(io.EOF), given(named(leaderStops))}},
		{"etcd drops a write in a leader transfer", situationOf(named(relayed, transfers), loss.Time, wait(habit.Mutex), of(habit.Mutex, givenUp)), []change{
			byWorker(habit.Put), beside(givenUp), beside(of(habit.Mutex, broken)), between(1, 5)}},
		{"the leader stalls beyond a lease's TTL", revoked, []change{saying(io.EOF), between(-2, -1), func(s *situation) { s.Revoked = false }}},
		{"the TCP relay reconnects", situationOf(named(relayed), loss.Writes, broken, closedAt(2)), []change{
			between(5, 6), beside(), being(loss.Leases), given(named()), func(s *situation) { s.Calm = true }}},
		{"the TCP relay reconnects", situationOf(named(relayed), loss.Watches, call(rpctypes.ErrCompacted), closedAt(0.5)), []change{
			saying(io.EOF), beside()}},
		{"only a slow leader is left", loneLeader, []change{between(0, 9), byWorker(habit.Put), func(s *situation) { s.FollowersDrain = false }}},
		{"a member does not know a new token yet", situationOf(named(), loss.Watches, failure(load.Event, -1, -1, rpctypes.ErrInvalidAuthToken)), []change{
			between(1, 1), being(loss.Writes), saying(io.EOF)}},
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
	s := trial{Facts: named(relayed, transfers), play: with(played(0, 0), nil, dropped)}
	if s.exceptionFor(load.Official, wait) == "" {
		t.Error("the official client's wait for its dropped write has no exception")
	}
	if got := s.exceptionFor(load.Ours, wait); got != "" {
		t.Errorf("our wait has the exception %q for a write of the official client", got)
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
	entries := common + read("calls.md")
	for _, e := range exceptions {
		if (e.manual == "") == (e.explanation == "") {
			t.Errorf("%s needs either an entry in the manual or an explanation", e.name)
		}
		if e.manual != "" && !regexp.MustCompile(`\n(- \*\*)?`+regexp.QuoteMeta(e.manual)).MatchString(entries) {
			t.Errorf("%s: no entry of docs/calls.md, or under %q in docs/guarantees.md, begins with %q", e.name, heading, e.manual)
		}
	}
}

func TestAnExceptionMarksOnlyItsLossAndDropsNoRecord(t *testing.T) {
	p := withElection(with(played(0, 0), records{failure(load.Put, 0, 1, io.EOF), failure(load.Put, -1, -1, io.EOF)}, nil))
	want := slices.Clone(p.Apps[load.Ours])
	want[0].Excepted = "the leader is lost"

	got := Judge(p, Expectation{Grey: true}, named(atLeader))

	expect(t, "the earlier write", got, Failed, "failed writes: 1, official client 0")
	if !slices.Equal(got.Play.Apps[load.Ours], want) || p.Apps[load.Ours][0].Excepted != "" {
		t.Errorf("the records begin with %v, want a copy that begins with %v", got.Play.Apps[load.Ours][:2], want[:2])
	}
}
