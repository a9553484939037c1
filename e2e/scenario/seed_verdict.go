package scenario

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// The rules of the named scenarios, which apply besides those of [judge.Compare].
const (
	guaranteeRule judge.Rule = "guarantees"
	timingRule    judge.Rule = "timing"
)

const (
	// confirmations is how many attempts must break the same rule before a seed fails.
	confirmations = 3
	// maxUnjudged is how many attempts can be broken or inconclusive before a seed is given up.
	maxUnjudged = 2
)

// judgeSeed decides how one attempt went. target is the ID of the member that the faults were aimed at.
func (sc Scenario) judgeSeed(p load.Play, target uint64, e exposure) Try {
	whole := withoutFarewells(*sc.plan, withoutStaleStreams(*sc.plan, withoutLoginRaces(p)))
	p = withoutHabits(whole)
	sc.Exceptions = slices.Concat(lostLeaderExceptions(p, e), relayExceptions(*sc.plan, p), resetExceptions(*sc.plan, p, e), restartExceptions(p, e))
	outlastsLease := func(f draw.Fault) bool { return f.Kind == draw.Stall && f.For > sc.plan.App.TTL }
	if e.leaderFailed && slices.ContainsFunc(sc.plan.Faults, outlastsLease) {
		sc.Revoked = revokes
	}
	ours, official := judge.Sum(p.Apps[load.Ours], p, p.Fault), judge.Sum(p.Apps[load.Official], p, p.Fault)
	t := Try{Play: whole, Status: Passed, Exceptions: sc.Exceptions, Sums: map[string]judge.Summary{load.Ours: ours, load.Official: official}}
	for _, f := range judge.Compare(p, sc.exceptedLosses()...) {
		t.fail(f.Rule, f.Text)
	}
	t.fail(timingRule, sc.checkSeedTiming(withoutAttempts(ours, p), official)...)
	t.fail(timingRule, sc.checkOtherWaits(p)...)
	t.fail(timingRule, checkDeadConnections(*sc.plan, p, e)...)
	if canFailOver(*sc.plan) {
		t.fail(guaranteeRule, sc.checkGuarantees(p, ours)...)
	}
	if sc.plan.Virtual {
		for _, f := range sc.judgeHabits(whole, e) {
			t.fail(f.Rule, f.Text)
		}
	}
	if why := unequalExposure(p, target); why != "" && !t.broke(judge.SafetyRule) {
		t.Status, t.Why, t.rules = Inconclusive, append([]string{why}, t.Why...), nil
	}
	return t
}

// checkSeedTiming still requires a failover where lost time is excepted.
func (sc Scenario) checkSeedTiming(ours, official judge.Summary) []string {
	switch {
	case !slices.Contains(sc.exceptedLosses(), judge.LostTime), canFailOver(*sc.plan):
		return sc.checkTiming(ours, official)
	case callsCanFailOver(*sc.plan):
		calls := judge.Summary{Longest: maps.Clone(ours.Longest)}
		delete(calls.Longest, "watch")
		delete(calls.Longest, "lock") // It waits for the holder with a watch.
		return Scenario{}.checkTiming(calls, official)
	}
	return nil
}

// deadConnectionWait is how long reads and watches may wait on a connection that has died silently, by docs/guarantees.md.
const deadConnectionWait = 15 * time.Second

// checkDeadConnections needs a limit of its own, because the official client never recovers and so excuses
// everything. The TCP relay is left out: it relies on a timeout of the kernel, which the simulation lacks.
func checkDeadConnections(plan draw.Plan, p load.Play, e exposure) (bad []string) {
	last := plan.Faults[len(plan.Faults)-1]
	if last.Kind != draw.NATForgets || last.AtRest || plan.FinalRest > 0 || plan.Entry == draw.Gateway || plan.RTT > draw.MaxNearRTT {
		return nil
	}
	longest := judge.Sum(p.Apps[load.Ours], p, e.incidents[len(e.incidents)-1].from).Longest
	for _, wait := range []judge.Interruption{longest["get"], longest["watch"]} {
		if wait.For > deadConnectionWait {
			bad = append(bad, fmt.Sprintf("%s waited %.1f s on a dead connection", wait.Worker, wait.For.Seconds()))
		}
	}
	return bad
}

// withoutLoginRaces removes the watches that were refused before the fault because a member did not
// yet know a token that another had just issued. That happens to either client, and a loss of the
// official client would excuse all of ours.
func withoutLoginRaces(p load.Play) load.Play {
	return without(p, func(r load.Record) bool {
		opensWatch := r.What == load.Event || r.What == load.QuietEnded || r.What == load.Locked
		return opensWatch && r.End.Before(p.Fault) && strings.Contains(r.Err+r.Value, rpctypes.ErrInvalidAuthToken.Error())
	})
}

// withoutStaleStreams removes the locks that clientv3 fails because it waits for them on a stream with an old token.
// Behind a gateway both applications are clientv3, and chance decides which of them has to wait.
func withoutStaleStreams(plan draw.Plan, p load.Play) load.Play {
	if plan.Entry != draw.Gateway && plan.Entry != draw.GRPCGateway || !plan.OutlivesTokens() {
		return p
	}
	// A refused watch has the whole status as its text, and a refused call only the message.
	refusals := []string{rpctypes.ErrGRPCInvalidAuthToken.Error(), rpctypes.ErrGRPCAuthOldRevision.Error()}
	return without(p, func(r load.Record) bool {
		return r.What == load.Locked && !habit.Adds(r.Worker) && slices.Contains(refusals, r.Err)
	})
}

// withoutFarewells removes the progress notifications that the gateway sends before it ends a stream that it cannot
// move with its token, or when it stops after a compaction.
func withoutFarewells(plan draw.Plan, p load.Play) load.Play {
	restartsCompacted := plan.Has(draw.GatewayRestart) && (plan.Compacted || plan.Compaction > 0)
	if plan.Entry != draw.GRPCGateway || !plan.OutlivesTokens() && !restartsCompacted {
		return p
	}
	p.Apps = maps.Clone(p.Apps)
	p.Apps[load.Ours] = slices.DeleteFunc(slices.Clone(p.Apps[load.Ours]), isProgress)
	return p
}

func isProgress(r load.Record) bool { return r.What == load.QuietEvent && r.Rev == 0 }

func (t *Try) fail(rule judge.Rule, reasons ...string) {
	for _, why := range reasons {
		if !slices.Contains(t.Why, why) {
			t.Status, t.Why, t.rules = Failed, append(t.Why, why), append(t.rules, rule)
		}
	}
}

func (t Try) broke(rule judge.Rule) bool { return slices.Contains(t.rules, rule) }

// unequalExposure says why the applications cannot be compared, or nothing if they can.
func unequalExposure(p load.Play, target uint64) string {
	for _, client := range []string{load.Ours, load.Official} {
		var member uint64
		for _, r := range p.Apps[client] {
			if r.Member != 0 && r.End.Before(p.Fault) {
				member = r.Member
			}
		}
		if member != target {
			return fmt.Sprintf("the watches (%s) were not at the target when the fault began", client)
		}
	}
	for _, r := range p.Apps[load.Official] {
		if r.Err != "" && r.End.Before(p.Fault) {
			return fmt.Sprintf("the official client's %s failed before the fault: %s", r.Worker, r.Err)
		}
	}
	return ""
}

// seedStatus returns what the attempts so far amount to, and whether that is final.
func seedStatus(tries []Try) (status Status, final bool) {
	last := tries[len(tries)-1]
	failed := slices.DeleteFunc(slices.Clone(tries), func(t Try) bool { return t.Status != Failed })
	brokenEachTime := func(rule judge.Rule) bool {
		return !slices.ContainsFunc(failed, func(t Try) bool { return !t.broke(rule) })
	}
	switch {
	case last.Status == Passed || last.broke(judge.SafetyRule):
		return last.Status, true
	case last.Status != Failed:
		return last.Status, len(tries)-len(failed) == maxUnjudged
	case !slices.ContainsFunc(last.rules, brokenEachTime):
		return Inconclusive, true
	case len(failed) < confirmations:
		return Inconclusive, false
	}
	return Failed, true
}
