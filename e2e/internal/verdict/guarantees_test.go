package verdict

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func passwords(f *Facts)         { f.Plan.Auth = true }
func restsAfterwards(f *Facts)   { f.Plan.FinalRest = draw.TokenTTL }
func revokesPermission(f *Facts) { f.Plan.Obstacle = draw.PermissionRevoked }
func warnedAt3s(f *Facts)        { f.WarnedOfStreams = at(3) }
func oneMember(f *Facts)         { f.Plan.Members = 1 }
func cannotConnect(f *Facts)     { f.Plan.Obstacle = draw.ConnectionsRefused }
func longTTL(f *Facts)           { f.Plan.App.TTL = time.Minute }

// then ends the first incident after 2 s, and adds one of a follower from 3 s on.
func then(kind draw.Kind) func(*Facts) {
	return func(f *Facts) {
		f.Incidents[0].To = at(2)
		f.Incidents = append(f.Incidents, Incident{Kind: kind, Members: []uint64{2}, Period: habit.Period{From: at(3), To: at(6)}})
		f.Plan.Faults = append(f.Plan.Faults, draw.Fault{Kind: kind})
	}
}

func secondAtLeader(f *Facts) { f.Incidents[1].HitLeader = true }

func secondAtNoMember(f *Facts) { f.Incidents[1].Members = nil }

func atSameMember(f *Facts) { f.Incidents[1].Members = f.Incidents[0].Members }

func TestASeedLosesNothingThatTheGuaranteesRuleOut(t *testing.T) {
	const library, relay, gateway = draw.New, draw.Gateway, draw.GRPCGateway
	read, write := failure(load.Get, 4, 4, io.EOF), failure(load.Put, 4, 4, io.EOF)
	earlyRead, writeInFlight := failure(load.Get, 1, 1, io.EOF), failure(load.Put, 0, 2, io.EOF)
	lostLease := load.Record{Worker: "lease 0", What: load.Lost, Begin: at(5), End: at(5)}
	silentWatch := load.Record{Worker: "quiet 0", What: load.QuietOpened, Begin: at(-1), End: at(-1)}
	compactedWatch, refusedRead := failure(load.Event, 1, 1, rpctypes.ErrCompacted), failure(load.Get, 1, 1, rpctypes.ErrInvalidAuthToken)
	closedWatch := of(habit.SlowReader, failure(load.Event, 1, 1, errors.New(habit.ClosedSilently)))
	lastEvent := of(habit.Watch, load.Record{What: load.Event, Begin: at(0), End: at(0)})
	tooLarge := failure(load.Event, 6, 6, errors.New("grpc: received message larger than max (4801819 vs. 250000)"))
	noLeader := failure(load.Event, 1, 1, rpctypes.ErrNoLeader)
	for name, c := range map[string]struct {
		facts  Facts
		loss   load.Record
		broken bool
	}{
		"a read":                                {seed(library, draw.Partition), read, true},
		"a write":                               {seed(gateway, draw.Stall), write, true},
		"a lease":                               {seed(library, draw.Partition), lostLease, true},
		"a watch that stays silent":             {seed(library, draw.Partition), silentWatch, true},
		"behind the TCP relay":                  {seed(relay, draw.Partition), read, false},
		"without a quorum":                      {seed(library, draw.Stall, oneMember), read, false},
		"in another fault":                      {seed(library, draw.NetworkGone), read, false},
		"before another fault":                  {seed(library, draw.Stall, then(draw.NetworkGone)), earlyRead, true},
		"after another fault began":             {seed(library, draw.Stall, then(draw.NetworkGone)), read, false},
		"after a harmless event":                {seed(library, draw.UsersChange, then(draw.Stall)), read, true},
		"in a second loss":                      {seed(library, draw.Stall, then(draw.Restart)), read, true},
		"there, without connections":            {seed(library, draw.Stall, then(draw.Restart), cannotConnect), read, false},
		"in a first loss without them":          {seed(library, draw.Stall, cannotConnect), read, true},
		"a new client of the library":           {seed(library, draw.Partition), of(habit.Command, write), false},
		"a new client of the gateway":           {seed(gateway, draw.Partition), of(habit.Command, write), true},
		"after a warning":                       {seed(gateway, draw.Partition, warnedAt3s), read, false},
		"before a warning":                      {seed(gateway, draw.Partition, warnedAt3s), earlyRead, true},
		"a deadline of 1.5 s":                   {seed(library, draw.Partition), failure(load.Get, 2, 3.5, context.DeadlineExceeded), true},
		"one that an election uses up":          {seed(library, draw.Partition, atLeader), failure(load.Get, 0, 1.5, context.DeadlineExceeded), false},
		"one that the distance uses up":         {seed(library, draw.Partition, distant), failure(load.Get, 2, 3.5, context.DeadlineExceeded), false},
		"a valid token":                         {seed(gateway, draw.Partition, passwords), refusedRead, true},
		"a token that expires later":            {seed(gateway, draw.Partition, passwords, restsAfterwards), refusedRead, true},
		"one that is forgotten later":           {seed(gateway, draw.Partition, passwords, then(draw.Replacement)), refusedRead, true},
		"a forgotten token":                     {seed(gateway, draw.Snapshot, passwords), refusedRead, false},
		"a slow reader with a valid token":      {seed(gateway, draw.Partition, passwords), closedWatch, true},
		"one without its permission":            {seed(gateway, draw.Partition, passwords, revokesPermission), closedWatch, false},
		"no leader in an election":              {seed(library, draw.Partition, atLeader), noLeader, false},
		"no leader without one":                 {seed(library, draw.Partition), noLeader, true},
		"no leader in a transfer":               {seed(library, draw.LeaderMove, then(draw.Stall)), noLeader, false},
		"a read that waits for the heal":        {seed(library, draw.Partition), of(habit.Get, load.Record{What: load.Get, Begin: at(0), End: at(6)}), true},
		"one that waits for a failover":         {seed(library, draw.Partition), of(habit.Get, load.Record{What: load.Get, Begin: at(0), End: at(2)}), false},
		"one that fails after the run":          {seed(library, draw.Partition), of(habit.Get, failure(load.Get, 0, 8, context.DeadlineExceeded)), true},
		"a busy watch that falls silent":        {seed(library, draw.Partition), lastEvent, true},
		"one whose key is not written":          {seed(library, draw.StallInTurn), of(habit.Watch, load.Record{What: load.Event, Key: load.BusyKey, Begin: at(0), End: at(0)}), false},
		"one whose key is written":              {seed(library, draw.Partition), of(habit.Watch, load.Record{What: load.Event, Key: load.BusyKey, Begin: at(0), End: at(0)}), true},
		"a response that is too large":          {seed(library, draw.Stall), tooLarge, true},
		"that beside a refused watch":           {seed(library, draw.Stall, passwords, revokesPermission), tooLarge, false},
		"one that has no valid token":           {seed(gateway, draw.Snapshot, passwords), lastEvent, false},
		"a write at the lost leader":            {seed(library, draw.Partition, atLeader), writeInFlight, false},
		"a later write":                         {seed(library, draw.Partition, atLeader), write, true},
		"one at a leader that has just stalled": {seed(library, draw.Stall, atLeader, then(draw.Stall), secondAtLeader, atSameMember), write, false},
		"one at its successor":                  {seed(library, draw.Stall, atLeader, then(draw.Stall), secondAtLeader), write, true},
		"one that begins 2 s after its loss":    {seed(library, draw.Stall, atLeader, then(draw.Stall), secondAtLeader, atSameMember), failure(load.Put, 5, 5, io.EOF), true},
		"one after the stall of a follower":     {seed(library, draw.Stall, then(draw.Stall), secondAtLeader), write, true},
		"a forwarded one in a leader transfer":  {seed(gateway, draw.RestartAndLead, passwords, then(draw.LeaderMove), secondAtNoMember), write, false},
		"one that the leader gets directly":     {seed(gateway, draw.RestartAndLead, then(draw.LeaderMove), secondAtNoMember), write, true},
		"a Lock RPC at the lost leader":         {seed(library, draw.Partition, atLeader), lockRPC(0, load.Locked, 0, 2, io.EOF), true},
		"the Lock of a mutex":                   {seed(library, draw.Partition), of(habit.Mutex, failure(load.Locked, 4, 4, io.EOF)), true},
		"one that waits behind a key":           {seed(library, draw.Partition), of(habit.Mutex, failure(load.Locked, 1, 6, context.DeadlineExceeded)), false},
		"its Unlock":                            {seed(library, draw.Partition), of(habit.Mutex, failure(load.Unlocked, 4, 4, io.EOF)), true},
		"a write in a drain":                    {seed(library, draw.Drain), write, true},
		"a write that a drain diverted":         {seed(library, draw.Drain, then(draw.Stall)), failure(load.Put, 3, 4, io.EOF), false},
		"a write that nothing diverted":         {seed(library, draw.Stall, then(draw.Stall)), failure(load.Put, 3, 4, io.EOF), true},
		"a watch with enough history":           {seed(library, draw.Partition), compactedWatch, true},
		"a slow reader without":                 {seed(library, draw.Partition, compacted), of(habit.SlowReader, compactedWatch), false},
		"a contender without":                   {seed(library, draw.Partition, compacted), of(habit.Mutex, failure(load.Locked, 0, 1, rpctypes.ErrCompacted)), false},
		"a busy watch without":                  {seed(library, draw.Partition, compacted), of(habit.Watch, compactedWatch), true},
		"a lease in an election":                {seed(library, draw.Partition, atLeader), lostLease, true},
		"a lease at a frozen leader":            {seed(library, draw.Stall, atLeader), lostLease, false},
		"one that outlasts the freeze":          {seed(library, draw.Stall, atLeader, longTTL), lostLease, true},
	} {
		c.facts.Simulated = true
		losses := records{c.loss}
		if got := JudgeSeed(withElection(with(played(0, 0), losses, losses)), c.facts); got.Broke(FailoverRule) != c.broken {
			t.Errorf("%s: got %v, want a broken guarantee: %t", name, got.Attempt, c.broken)
		}
	}
}

func TestACallWithoutADeadlineOutlastsOnlyEtcdsRequestTimeout(t *testing.T) {
	facts := seed(draw.GRPCGateway, draw.Stall, atLeader, simulated)
	facts.Plan.Habits.Stubs.Wire.OmitsDeadline = true
	for end, isBroken := range map[float64]bool{6: true, 7: false} {
		p := with(played(0, 0), records{of(habit.StubGet, failure(load.Get, 0, end, rpctypes.ErrLeaderChanged))}, nil)
		p.Beats = slices.DeleteFunc(p.Beats, p.Fault.Before)
		if JudgeSeed(p, facts).Broke(FailoverRule) != isBroken {
			t.Errorf("a read that fails after %v s without a leader: want a broken guarantee: %t", end, isBroken)
		}
	}
}

func TestATokenMayExpireOnlyAfterItsTTL(t *testing.T) {
	facts := seed(draw.GRPCGateway, draw.Partition, passwords, simulated)
	facts.Plan.Faults[0].Rest = draw.TokenTTL
	p := with(played(0, 0), records{failure(load.Get, 1, 1, rpctypes.ErrInvalidAuthToken)}, nil)
	for age, isBroken := range map[time.Duration]bool{draw.TokenTTL - time.Second: true, draw.TokenTTL: false} {
		if p.Began = at(1).Add(-age); JudgeSeed(p, facts).Broke(FailoverRule) != isBroken {
			t.Errorf("a token that is refused after %v: want a broken guarantee: %t", age, isBroken)
		}
	}
}

func TestATimeoutOfASeedOnRealProcessesGetsASecondAttempt(t *testing.T) {
	p := with(played(0, 0), records{failure(load.Get, 2, 4, context.DeadlineExceeded)}, nil)
	if got := RealSeed.Decide([]Attempt{JudgeSeed(p, seed(draw.New, draw.Partition)).Attempt}); got != Undecided {
		t.Errorf("got %s, want %s", got, Undecided)
	}
}

func TestEachProvisoStandsInTheGuarantees(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	_, failover, _ := strings.Cut(string(page), "\n### Failover\n")
	for _, p := range provisos {
		if !strings.Contains(failover, p.words) {
			t.Errorf("the section Failover of docs/guarantees.md does not say %q", p.words)
		}
	}
}

func TestAboutHalfOfTheSeedsHaveFailoverGuarantees(t *testing.T) {
	const first, seeds = 1_000_000, 1000
	count := 0
	for i := range uint(seeds) {
		if HasFailoverGuarantees(draw.Simulated(first + i)) {
			count++
		}
	}
	if count < 4*seeds/10 || count > 6*seeds/10 {
		t.Errorf("%d of %d seeds have them", count, seeds)
	}
}

func TestWhatASeedMisreportsIsOnlyARemark(t *testing.T) {
	facts := seed(draw.New, draw.Partition)
	facts.FalseWarnings, facts.LogFindings = []string{"a warning"}, []string{"a line"}
	progress := load.Record{Worker: "quiet 0", What: load.QuietEvent}

	got := JudgeSeed(with(played(0, 0), records{progress}, nil), facts)

	want := []Remark{{measure.FalseWarnings, "a warning"}, {measure.FalseLogLines, "a line"}}
	if len(got.Findings) > 0 || !slices.Equal(got.Remarks, want) {
		t.Errorf("got the findings %v and the remarks %v, want only %v", got.Findings, got.Remarks, want)
	}
}
