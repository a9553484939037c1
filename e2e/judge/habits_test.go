package judge

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/prober"
)

// The plays of these tests last for 200 s. Member 1 is impaired for the 20 s from the fault on.
const (
	calmBefore = -50_000
	inFault    = 1000
	healedAt   = 20_000
	calmAfter  = 97_000
	endedAt    = 100_000
)

type records = []load.Record

// habitCase is a play, and the rules that it breaks.
type habitCase struct {
	ours, official records
	members        int // 0: three
	justified      []prober.Cause
	timers         habit.Timers
	want           []Rule
}

func checkHabits(t *testing.T, cases map[string]habitCase) {
	t.Helper()
	for name, c := range cases {
		fault := habit.Period{From: at(0), To: at(healedAt)}
		truth := habit.Truth{Members: cmp.Or(c.members, 3), Disturbed: []habit.Period{fault}, Impaired: []habit.Impairment{{Member: 1, Period: fault}}, Warnings: c.justified, Timers: c.timers}
		p := load.Play{Began: at(-endedAt), Fault: at(0), Healed: at(healedAt), Ended: at(endedAt), Apps: map[string]records{load.Ours: c.ours, load.Official: c.official}}
		findings := Seed(p, truth)
		var got []Rule
		for _, f := range findings {
			got = append(got, f.Rule)
		}
		if !slices.Equal(slices.Compact(got), c.want) {
			t.Errorf("%s: got %q, want the rules %q", name, findings, c.want)
		}
	}
}

func TestOwnWritesAreSeenUnlessThereIsAFault(t *testing.T) {
	shows := func(rev int64, ms int) records {
		return records{{Worker: habit.StubRereader.Worker(0), What: habit.ReadBack, Begin: at(ms), End: at(ms), Expect: 5, Rev: rev}}
	}
	transfer := func(sum, err string, ms int) records {
		return records{{Worker: habit.STM.Worker(0), What: habit.Transferred, Begin: at(ms), End: at(ms), Value: sum, Err: err}}
	}
	future := rpctypes.ErrFutureRev.Error()
	checkHabits(t, map[string]habitCase{
		"current":                         {ours: shows(5, calmBefore)},
		"stale":                           {ours: shows(4, calmBefore), want: []Rule{OwnWritesRule}},
		"stale in a fault":                {ours: shows(4, inFault)},
		"stale just after a fault":        {ours: shows(4, healedAt+1000)},
		"future revision, as official":    {ours: transfer("0", future, calmAfter), official: transfer("0", future, calmAfter), want: []Rule{OwnWritesRule}},
		"future revision in a fault":      {ours: transfer("0", future, inFault)},
		"accounts of different revisions": {ours: transfer("1", "", inFault), want: []Rule{SafetyRule}},
	})
}

func TestLockOfStubClientsHasOneHolder(t *testing.T) {
	step := func(worker int, what load.What, ms int) load.Record {
		name := habit.LockRPC.Worker(worker)
		return load.Record{Worker: name, What: what, Key: "/lock", Value: name, Begin: at(ms), End: at(ms)}
	}
	checkHabits(t, map[string]habitCase{
		"in turn":            {ours: records{step(0, load.Locked, 0), step(0, load.Unlocked, 10), step(1, load.Locked, 20)}},
		"together":           {ours: records{step(0, load.Locked, 0), step(1, load.Locked, 10), step(0, load.Unlocked, 20)}, want: []Rule{SafetyRule}},
		"after a lost lease": {ours: records{step(0, load.Locked, 0), step(1, load.Locked, 10), step(0, load.Lost, 20)}},
	})
}

func TestHealthMatchesTheFaults(t *testing.T) {
	says := func(member uint64, state string, ms int) records {
		return records{{Worker: habit.Asker.Worker(0), What: habit.Reported, Member: member, Value: state, Begin: at(ms), End: at(ms)}}
	}
	wrong := []Rule{HealthRule}
	slow := habit.Timers{ElectionTimeout: 5 * time.Second, HeartbeatInterval: time.Second}
	checkHabits(t, map[string]habitCase{
		"healthy just after the fault began": {ours: says(1, "healthy", inFault)},
		"healthy long after the fault began": {ours: says(1, "healthy", 9000), want: wrong},
		"healthy after an election":          {ours: says(1, "healthy", 5000), want: wrong},
		"healthy during a slow election":     {ours: says(1, "healthy", 11_000), timers: slow},
		"healthy after a slow election":      {ours: says(1, "healthy", 13_000), timers: slow, want: wrong},
		"healthy with no other to compare":   {ours: says(1, "healthy", 5000), members: 1},
		"another member is healthy":          {ours: says(2, "healthy", 9000)},
		"healthy after the heal":             {ours: says(1, "healthy", healedAt+1)},
		"unhealthy in its hold-down":         {ours: says(1, "unhealthy", healedAt+60_000)},
		"unhealthy long after the heal":      {ours: says(1, "unhealthy", calmAfter), want: wrong},
		"excluded before any fault":          {ours: says(2, "excluded", calmBefore), want: wrong},
	})
}

func TestWarningsAreTrue(t *testing.T) {
	warns := func(cause string, ms int) records {
		return records{{Worker: habit.Asker.Worker(0), What: habit.Warned, Key: cause, Begin: at(ms), End: at(ms)}}
	}
	wrong := []Rule{WarningRule}
	checkHabits(t, map[string]habitCase{
		"of the deployment":         {ours: warns("single_member", calmBefore), justified: []prober.Cause{"single_member"}},
		"of another deployment":     {ours: warns("single_member", calmBefore), want: wrong},
		"of the fault":              {ours: warns("checks_fail", inFault)},
		"of the set-up, in a fault": {ours: warns("leader_not_listed", inFault), want: wrong},
		"of a fault long ago":       {ours: warns("checks_fail", calmAfter), want: wrong},
		"that no fault can ever be": {ours: warns("mixed_clusters", inFault), want: wrong},
	})
}

func TestRestIsNoWait(t *testing.T) {
	app := records{
		{Worker: "get 0", What: load.Get, End: at(100)},
		{Worker: "watch 0", What: load.Event, End: at(100)},
		{Worker: "watch 0", What: load.Event, End: at(3100)}, // It has missed 3 s of beats during the rest.
		{Worker: "client", What: habit.Rested, Begin: at(200), End: at(60_000)},
		{Worker: "watch 0", What: load.Event, End: at(60_000)},
		{Worker: "get 0", What: load.Get, End: at(60_400)},
	}
	p := load.Play{Fault: at(0), Ended: at(60_500)}
	for _, span := range [][2]int{{0, 3100}, {60_000, 60_400}} {
		for ms := span[0]; ms <= span[1]; ms += 100 {
			p.Beats = append(p.Beats, at(ms))
		}
	}
	for kind, want := range map[string]time.Duration{"get": 500 * time.Millisecond, "watch": 3 * time.Second} {
		if got := LongestWait(Waits(app, p), kind); got.For != want || got.Leaderless != 0 {
			t.Errorf("the longest wait of a %s is %v, want %v", kind, got, want)
		}
	}
}
