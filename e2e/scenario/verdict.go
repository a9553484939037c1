package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// judge decides how a run went. A run that breaks no rule is inconclusive if the fault should have
// stalled the official client and did not.
func (sc Scenario) judge(p load.Play) Try {
	t := Try{Play: p, Status: Passed, Sums: map[string]judge.Summary{}}
	from := p.Fault
	if sc.Apart {
		from = p.Healed
	}
	for client, app := range p.Apps {
		t.Sums[client] = judge.Sum(app, p, from)
	}
	ours, official := t.Sums[load.Ours], t.Sums[load.Official]
	violations := sc.checkGuarantees(p, ours)
	t.Why = slices.Concat(violations, sc.checkTiming(withoutAttempts(ours, p), official), sc.checkOtherWaits(p), sc.checkHandovers(p), sc.SlowLeader.checkRecovery(p))
	switch {
	case len(t.Why) > 0:
		t.Status, t.late = Failed, len(violations) == 0
	case longestOutage(p) > maxOutage:
		t.Status = Inconclusive
		t.Why = []string{fmt.Sprintf("the cluster served nobody for %.1f s; the machine may be overloaded", longestOutage(p).Seconds())}
	case sc.stallsOfficialClient() && official.Worst().For <= Patience:
		t.Status = Inconclusive
		t.Why = []string{fmt.Sprintf("the official client did not get stuck: it waited %.1f s at most", official.Worst().For.Seconds())}
	}
	return t
}

// maxOutage is longer than several elections. Outages are subtracted from all waits, so without a
// limit a run would pass because nothing worked at all.
const maxOutage = 10 * time.Second

func longestOutage(p load.Play) (longest time.Duration) {
	for _, outage := range judge.Leaderless(p) {
		longest = max(longest, outage[1].Sub(outage[0]))
	}
	return longest
}

func (sc Scenario) stallsOfficialClient() bool { return !sc.Calm && !sc.Drained && !sc.Grey }

// checkGuarantees applies the rules that a busy machine does not excuse.
func (sc Scenario) checkGuarantees(p load.Play, ours judge.Summary) []string {
	bad := slices.Concat(
		judge.Safety(p.Apps[load.Ours], p),
		judge.LateWrites(p.Apps[load.Ours], p),
		judge.NeverWorse(p, sc.exceptedLosses()...),
		sc.SlowLeader.checkElections(p),
	)
	if sc.Dropped {
		// A write that was still in flight when the network healed may arrive late.
		inFlight := func(r load.Record) bool { return r.Err != "" && r.End.After(p.Healed) }
		bad = append(bad, judge.LateWrites(slices.DeleteFunc(slices.Clone(p.Apps[load.Official]), inFlight), p)...)
	}
	if ours.LeasesLost > 0 && !sc.Apart && sc.Revoked == "" {
		bad = append(bad, fmt.Sprintf("%d leases were lost that their owner could have kept", ours.LeasesLost))
	}
	planned := sc.Drained || sc.SlowLeader == LeaderMoves
	if n := ours.FailedCalls(); planned && n > 0 {
		bad = append(bad, fmt.Sprintf("%d calls failed during a planned change: %v", n, ours.Failed))
	}
	return bad
}

// withoutAttempts leaves out of our summary the connections that were made after the fault. One to a stalled member
// takes long, and is dropped unused if the old connection answers again. If it replaces that one, that one counts.
func withoutAttempts(ours judge.Summary, p load.Play) judge.Summary {
	older := slices.DeleteFunc(slices.Clone(p.Apps[load.Ours]), func(r load.Record) bool {
		endedInThePlay := !r.End.Before(p.Fault) && r.End.Before(p.Ended)
		return r.What != load.Disconnected || r.Begin.After(p.Fault) || !endedInThePlay
	})
	ours.Cut = min(ours.Cut, len(older))
	return ours
}

// checkTiming applies the rules that a busy machine can break.
func (sc Scenario) checkTiming(ours, official judge.Summary) (bad []string) {
	if sc.Calm && ours.Cut > official.Cut {
		bad = append(bad, fmt.Sprintf("%d working connections were given up, %d by the official client, although no failover was needed", ours.Cut, official.Cut))
	}
	limit := cmp.Or(sc.MaxWait, Patience)
	// A slow cluster looks like a series of short outages, so grey faults are also judged by the clock.
	if sc.Grey && ours.LongestWait.For > official.LongestWait.For+limit {
		bad = append(bad, fmt.Sprintf("%s waited %v, the official client %v", ours.LongestWait.Worker, ours.LongestWait, official.LongestWait))
	}
	var worst judge.Interruption
	for _, wait := range ours.Longest {
		allowed := limit
		if !sc.failoverHelps(wait) {
			allowed += official.Worst().For
		}
		if wait.For > max(allowed, worst.For) {
			worst = wait
		}
	}
	if worst.For > 0 {
		bad = append(bad, fmt.Sprintf("%s waited %.1f s, not counting leaderless time", worst.Worker, worst.For.Seconds()))
	}
	return bad
}

// checkOtherWaits judges the other workers again without a lock that is always contended. The official client's wait
// for it would excuse as long a wait of any of ours.
func (sc Scenario) checkOtherWaits(p load.Play) []string {
	if !sc.slowsCalls() {
		return nil
	}
	p = without(p, func(r load.Record) bool { return strings.HasPrefix(r.Worker, "lock ") })
	ours, official := judge.Sum(p.Apps[load.Ours], p, p.Fault), judge.Sum(p.Apps[load.Official], p, p.Fault)
	return sc.checkSeedTiming(withoutAttempts(ours, p), official)
}

// failoverHelps reports whether another member could have ended a wait without failing a call.
func (sc Scenario) failoverHelps(wait judge.Interruption) bool {
	if sc.WritesWait && slices.Contains([]string{"put", "txn", "lock"}, wait.Kind) {
		return false
	}
	return !sc.Calm && !sc.Grey
}
