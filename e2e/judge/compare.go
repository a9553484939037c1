package judge

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Rule identifies a requirement, so that the findings of two runs can be matched.
type Rule string

// Finding is a violation of a rule.
type Finding struct {
	// Rule is the rule that was violated.
	Rule Rule
	// Text describes the violation.
	Text string
}

// SafetyRule is the rule for the violations that [Safety] finds. Neither chance nor an overloaded machine can explain
// them, so one finding is enough to fail a scenario.
const SafetyRule Rule = "safety"

// Each kind of [Loss] is a rule too.
const (
	lateWriteRule Rule = "late writes"
	waitRule      Rule = "longest wait"
	catchUpRule   Rule = "catching up"
)

// waitMargin is how far our longest wait may exceed the official client's.
const waitMargin = time.Second

// Compare checks a run with random faults, which possibly no client can survive, and so uses the official client as the
// baseline. It applies [Safety], [LateWrites] and [NeverWorse], except that watches have to reach the final write only
// if those of the official client do.
//
// In addition, quorumwise's longest wait may exceed the official client's by at most 1 s of wall-clock time. A wait for
// the mutex also passes if it keeps that margin when both clients' waits are counted from their last acquisition before
// the fault.
func Compare(p load.Play, excepted ...Loss) (findings []Finding) {
	add := func(rule Rule, texts ...string) {
		for _, text := range texts {
			findings = append(findings, Finding{rule, text})
		}
	}
	ours, official := p.Apps[load.Ours], p.Apps[load.Official]
	add(SafetyRule, safety(ours, p, wrongEvents)...)
	add(lateWriteRule, LateWrites(ours, p)...)
	if len(unexceptedLosses(official, p)[LostQuietWatches]) > 0 {
		excepted = append(slices.Clip(excepted), LostQuietWatches)
	}
	worse := worseLosses(p, excepted)
	for _, kind := range slices.Sorted(maps.Keys(worse)) {
		add(Rule(kind), worse[kind])
	}
	if slices.Contains(excepted, LostTime) {
		return findings
	}
	if behind := unfinishedWatches(ours, p); len(behind) > 0 && len(unfinishedWatches(official, p)) == 0 {
		add(catchUpRule, behind[0])
	}
	ourWait, officialWait := longestComparableWaits(p)
	if ourWait.For > officialWait.For+waitMargin {
		add(waitRule, fmt.Sprintf("%s waited %v, the official client %v", ourWait.Worker, ourWait, officialWait))
	}
	return findings
}

// longestComparableWaits returns the longest unexcepted wait of each application. It leaves out our waits for the mutex
// that, counted in full, are within the margin of one of the official client's.
func longestComparableWaits(p load.Play) (ours, official Wait) {
	ourApp, officialApp := p.Apps[load.Ours], p.Apps[load.Official]
	officialWaits := unexceptedWaits(officialApp, p)
	isMatched := func(w Wait) bool {
		return habit.Kind(w.Kind) == habit.Mutex && slices.ContainsFunc(officialWaits, func(other Wait) bool {
			return other.Kind == w.Kind && inFull(w, ourApp, p) <= inFull(other, officialApp, p)+waitMargin
		})
	}
	return LongestWait(slices.DeleteFunc(unexceptedWaits(ourApp, p), isMatched), ""), LongestWait(officialWaits, "")
}

func unexceptedWaits(app []load.Record, p load.Play) []Wait {
	excepted := loss.ExceptedWaitsOf(app)
	return slices.DeleteFunc(Waits(app, p), func(w Wait) bool { return excepted.Cover(w.Worker, w.From) })
}

// inFull returns the length of a wait for the mutex, with the part that lies before the fault. Far from the members a turn
// comes only every few seconds, and each application is at another point of that cycle when the fault begins.
func inFull(w Wait, app []load.Record, p load.Play) time.Duration {
	if !w.From.Equal(p.Fault) {
		return w.For
	}
	lastTurn := p.Fault
	for _, r := range app {
		if r.Worker == w.Worker && r.What == load.Locked && r.Err == "" && !r.End.After(p.Fault) {
			lastTurn = r.End
		}
	}
	return w.For + p.Fault.Sub(lastTurn)
}
