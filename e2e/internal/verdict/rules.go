package verdict

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// applyRules judges a named scenario.
func (t trial) applyRules(a *Attempt) {
	a.add(judge.SafetyRule, judge.Safety(t.ours(), t.play)...)
	a.add(GuaranteeRule, t.checkGuarantees()...)
	switch failed := t.needlessFailures(); {
	case len(failed) == 0:
	case t.machineMayExplain(failed):
		a.Doubts = append(a.Doubts, t.describeFailures(failed)+"; the machine may be overloaded")
	default:
		a.add(FailoverRule, t.describeFailures(failed))
	}
	a.add(TimingRule, t.checkTiming()...)
}

func (t trial) checkGuarantees() []string {
	return slices.Concat(
		judge.LateWrites(t.ours(), t.play),
		judge.NeverWorse(t.play),
		t.checkElections(),
		t.checkDroppedWrites(),
		t.checkLeases(),
		t.checkPlannedChange(),
	)
}

func (t trial) checkElections() []string {
	want := 0
	if t.LeaderMoves {
		want = 1
	}
	if isExpected := t.LeaderMoves || t.LeaderStays; !isExpected || t.play.Elections == want {
		return nil
	}
	return []string{fmt.Sprintf("the leadership changed %d times, want %d", t.play.Elections, want)}
}

// checkDroppedWrites requires that shims stop the writes that the official client gave up before the heal.
func (t trial) checkDroppedWrites() []string {
	if !t.Dropped {
		return nil
	}
	inFlightAtHeal := func(r load.Record) bool { return r.Err != "" && r.End.After(t.play.Healed) }
	return judge.LateWrites(slices.DeleteFunc(slices.Clone(t.official()), inFlightAtHeal), t.play)
}

func (t trial) checkLeases() []string {
	var lost []load.Record
	for _, l := range loss.Unexcepted(t.ours(), t.play) {
		lost = append(lost, l.Record)
	}
	if n := judge.Sum(lost, t.play, t.play.Fault).LeasesLost; n > 0 && !t.Apart {
		return []string{fmt.Sprintf("%d leases were lost that their owner could have kept", n)}
	}
	return nil
}

func (t trial) checkPlannedChange() []string {
	if !t.Drained && !t.LeaderMoves {
		return nil
	}
	if ours := judge.Sum(t.ours(), t.play, t.judgedFrom()); ours.FailedCalls() > 0 {
		return []string{fmt.Sprintf("%d calls failed during a planned change: %v", ours.FailedCalls(), ours.Failed)}
	}
	return nil
}

// needlessFailures returns the calls that failed although another member could have served them. No failure of the
// official client excuses them.
func (t trial) needlessFailures() (failed []loss.Loss) {
	isPrompt := t.failsOver() && !t.Apart && t.MaxWait <= Patience
	if !isPrompt {
		return nil
	}
	for _, l := range loss.Unexcepted(t.ours(), t.play) {
		if l.IsCall() && t.anotherMemberCouldServe(l) {
			failed = append(failed, l)
		}
	}
	return failed
}

// anotherMemberCouldServe is false for a write while the leader may be hit, and for a read whose deadline has passed
// in an election. A lock RPC that repeats itself has to succeed if its deadline outlasts the election and the failover.
func (t trial) anotherMemberCouldServe(call loss.Loss) bool {
	if t.repeatsItself(call) {
		return !timedOut(call) || !overlapsOutage(call, t.play) || t.servedIn(habit.Period{From: call.Begin, To: call.End}) > Patience
	}
	if !call.Is(loss.Reads) {
		return !t.Unaimed && !t.during(call, hitLeader, 0)
	}
	return !timedOut(call) || !overlapsOutage(call, t.play)
}

// machineMayExplain reports whether the failures can be those of real processes that were short of CPU. That makes
// calls time out, leases expire and members refuse work, or causes an election.
func (t trial) machineMayExplain(failed []loss.Loss) bool {
	if t.Simulated {
		return false
	}
	unplannedElection := t.play.Elections > 0 && !slices.ContainsFunc(t.Incidents, hitLeader)
	hasOtherCause := func(l loss.Loss) bool {
		isOverload := timedOut(l) || says(l, rpctypes.ErrTooManyRequests, rpctypes.ErrLeaderChanged)
		return !isOverload && !showsLostLease(l) && !overlapsOutage(l, t.play)
	}
	return unplannedElection || !slices.ContainsFunc(failed, hasOtherCause)
}

func (t trial) describeFailures(failed []loss.Loss) string {
	first := failed[0]
	return fmt.Sprintf("%d calls failed although a failover was possible; the first: %s's %s at %+.3fs: %s",
		len(failed), first.Worker, first.What, first.Begin.Sub(t.play.Fault).Seconds(), first.Err)
}

// maxOutage is longer than several elections. Outages are subtracted from all waits, so without a
// limit a run would pass because nothing worked at all.
const maxOutage = 10 * time.Second

// missingEvidence says why a named scenario has shown nothing, although it broke no rule.
func (t trial) missingEvidence() []string {
	var outage time.Duration
	for _, o := range judge.Leaderless(t.play) {
		outage = max(outage, o[1].Sub(o[0]))
	}
	switch stuck := longestServed(t.waits(load.Official, t.judgedFrom())); {
	case outage > maxOutage:
		return []string{fmt.Sprintf("the cluster served nobody for %.1f s; the machine may be overloaded", outage.Seconds())}
	case t.failsOver() && stuck <= Patience:
		return []string{fmt.Sprintf("the official client did not get stuck: it waited %.1f s at most", stuck.Seconds())}
	}
	return nil
}
