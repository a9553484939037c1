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
	steadyFrom = -70_000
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
	excepted       []Loss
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
		truth.Steady = habit.Period{From: at(steadyFrom), To: at(steadyFrom + 5000)}
		p := load.Play{Began: at(-endedAt), Fault: at(0), Healed: at(healedAt), Ended: at(endedAt), Apps: map[string]records{load.Ours: c.ours, load.Official: c.official}}
		findings := Habits(p, truth, c.excepted...)
		var got []Rule
		for _, f := range findings {
			got = append(got, f.Rule)
		}
		if !slices.Equal(slices.Compact(got), c.want) {
			t.Errorf("%s: got %q, want the rules %q", name, findings, c.want)
		}
	}
}

// failing returns a failed call for each of so many workers.
func failing(kind habit.Kind, what load.What, workers, ms int) (all records) {
	for i := range workers {
		all = append(all, load.Record{Worker: kind.Worker(i), What: what, Key: kind.Worker(i), Begin: at(ms), End: at(ms + 10), Err: "refused"})
	}
	return all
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
		"stale":                           {ours: shows(4, calmBefore), want: []Rule{ownWritesRule}},
		"stale in a fault":                {ours: shows(4, inFault)},
		"stale just after a fault":        {ours: shows(4, healedAt+1000)},
		"future revision, as official":    {ours: transfer("0", future, calmAfter), official: transfer("0", future, calmAfter), want: []Rule{ownWritesRule}},
		"future revision in a fault":      {ours: transfer("0", future, inFault)},
		"accounts of different revisions": {ours: transfer("1", "", inFault), want: []Rule{SafetyRule}},
	})
}

func TestLossesOfHabitsAreComparedWithTheirReferences(t *testing.T) {
	puts := func(workers, ms int) records { return failing(habit.StubPut, load.Put, workers, ms) }
	rare := func(ms int) records { return failing(habit.Rare, load.Put, 1, ms) }
	refused := puts(3, inFault)
	for i := range refused {
		refused[i].Err = rpctypes.ErrInvalidAuthToken.Error()
	}
	officialGet := failing("get", load.Get, 1, inFault)
	checkHabits(t, map[string]habitCase{
		"only ours, in a fault":                    {ours: puts(1, inFault), want: []Rule{Rule(FailedWrites)}},
		"only ours, but excepted":                  {ours: puts(3, inFault), official: puts(1, inFault), excepted: []Loss{FailedWrites}},
		"the official application fails too":       {ours: puts(1, inFault), official: officialGet},
		"all of ours, and the one at the member":   {ours: puts(3, inFault), official: puts(1, inFault), want: []Rule{spreadLossRule}},
		"all our tokens, which nothing excepts":    {ours: refused, official: refused[:1], excepted: []Loss{FailedWrites}, want: []Rule{spreadLossRule}},
		"all of ours, and most references":         {ours: puts(3, inFault), official: puts(2, inFault)},
		"after the fault, whatever was lost in it": {ours: puts(1, calmAfter), official: puts(3, inFault), excepted: []Loss{FailedWrites}, want: []Rule{calmLossRule}},
		"after the fault, as many as references":   {ours: puts(1, calmAfter), official: puts(1, calmAfter)},
		"a rare call without a fault":              {ours: rare(calmBefore), want: []Rule{calmLossRule}},
		"a rare call in a fault":                   {ours: rare(inFault)},
		"a slow reader learns of a fault late":     {ours: failing(habit.SlowReader, load.Event, 1, healedAt+15_000)},
		"a slow reader without a fault":            {ours: failing(habit.SlowReader, load.Event, 1, calmAfter), want: []Rule{calmLossRule}},
		"after the end":                            {ours: puts(3, endedAt+1)},
	})
}

func TestWatchMustNotEndSilently(t *testing.T) {
	ends := func(err string) records {
		return records{{Worker: habit.SlowReader.Worker(0), What: load.Event, Begin: at(inFault), End: at(inFault), Err: err}}
	}
	checkHabits(t, map[string]habitCase{
		"with an error":         {ours: ends("permission denied")},
		"silently":              {ours: ends(habit.ClosedSilently), official: ends("permission denied"), want: []Rule{silentEndRule}},
		"silently, as official": {ours: ends(habit.ClosedSilently), official: ends(habit.ClosedSilently)},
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
		"after a lost lease": {ours: records{step(0, load.Locked, 0), step(1, load.Locked, 10), step(0, load.Lost, 20)}, excepted: []Loss{LostLeases}},
	})
}

func TestCallsAndStreamsAnswerWhenTheirReferencesDo(t *testing.T) {
	// renewing is a keepalive stream with an answer each second. In the pause it has none, or only errors.
	renewing := func(worker, pauseFrom, pauseTo int, err string) (all records) {
		for ms := -endedAt; ms < endedAt; ms += 1000 {
			r := load.Record{Worker: habit.StubLease.Worker(worker), What: load.Renewed, Begin: at(ms), End: at(ms)}
			if paused := ms > pauseFrom && ms < pauseTo; !paused {
				all = append(all, r)
			} else if r.Err = err; err != "" {
				all = append(all, r)
			}
		}
		return all
	}
	calling := func(from, to, each int) (all records) {
		for ms := from; ms < to; ms += each {
			all = append(all, load.Record{Worker: habit.StubHasty.Worker(0), What: habit.Exchanged, Begin: at(ms), End: at(ms + each)})
		}
		return all
	}
	steady, silent, stuck := renewing(0, 0, 0, ""), renewing(1, 0, healedAt, ""), []Rule{progressRule}
	checkHabits(t, map[string]habitCase{
		"silent while the references progress":    {ours: silent, official: steady, want: stuck},
		"silent while the references end":         {ours: silent, official: renewing(0, 0, healedAt, "unavailable"), want: stuck},
		"silent as one reference is":              {ours: silent, official: slices.Concat(steady, silent)},
		"silent for as long as it may hope":       {ours: renewing(0, 0, 7000, ""), official: steady},
		"silent to the end":                       {ours: renewing(0, 0, endedAt, ""), official: steady, want: stuck},
		"silent where lost time is excepted":      {ours: silent, official: steady, excepted: []Loss{LostTime}},
		"a slow call without a fault":             {ours: calling(calmBefore, calmBefore+1, 3000), official: calling(calmBefore, calmBefore+3000, 100), excepted: []Loss{LostTime}, want: stuck},
		"a slow call in a fault":                  {ours: calling(0, 1, 3000), official: calling(0, 3000, 100)},
		"a slow call before the references start": {ours: calling(calmBefore, calmBefore+1, 3000), official: calling(calmBefore+2000, calmBefore+3000, 100)},
		"a slow call while the references rest":   {ours: calling(0, 1, 15_000), official: calling(-1000, 100, 100)},
	})
}

func TestHealthMatchesTheFaults(t *testing.T) {
	says := func(member uint64, state string, ms int) records {
		return records{{Worker: habit.Asker.Worker(0), What: habit.Reported, Member: member, Value: state, Begin: at(ms), End: at(ms)}}
	}
	wrong := []Rule{healthRule}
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
	wrong := []Rule{warningRule}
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
