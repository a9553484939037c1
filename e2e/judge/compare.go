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
	Rule Rule
	Text string
}

// SafetyRule is the only rule that neither chance nor a busy machine can break.
const SafetyRule Rule = "safety"

// Each kind of [Loss] is a rule too.
const (
	lateWriteRule Rule = "late writes"
	waitRule      Rule = "longest wait"
	catchUpRule   Rule = "catching up"
)

// waitMargin is how far our longest wait may exceed the official client's.
const waitMargin = time.Second

// Compare judges a run from which possibly no client can recover. It applies [Safety], [LateWrites]
// and [NeverWorse], except that watches have to reach the final write only if those of the official
// client do. In addition, our longest wait may be at most 1 s above the official client's.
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
	ourWait, officialWait := longestUnexceptedWait(ours, p), longestUnexceptedWait(official, p)
	if ourWait.For > officialWait.For+waitMargin {
		add(waitRule, fmt.Sprintf("%s waited %v, the official client %v", ourWait.Worker, ourWait, officialWait))
	}
	return findings
}

func longestUnexceptedWait(app []load.Record, p load.Play) Wait {
	excepted := loss.ExceptedWaitsOf(app)
	waits := slices.DeleteFunc(Waits(app, p), func(w Wait) bool { return excepted.Cover(w.Worker, w.From) })
	for i, w := range waits {
		if habit.Kind(w.Kind) == habit.Mutex && w.From.Equal(p.Fault) {
			waits[i].For += sinceLastTurn(app, w.Worker, p.Fault)
		}
	}
	return LongestWait(waits, "")
}

// sinceLastTurn is the part of a wait for the mutex that lies before the fault, or zero if the worker has never held it.
// Far from the members a turn comes only every few seconds, and each application is at another point of that cycle. So
// their waits are comparable only in full.
func sinceLastTurn(app []load.Record, worker string, fault time.Time) (since time.Duration) {
	for _, r := range app {
		if r.Worker == worker && r.What == load.Locked && r.Err == "" && !r.End.After(fault) {
			since = fault.Sub(r.End)
		}
	}
	return since
}
