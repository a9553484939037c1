package verdict

import (
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Remark is something wrong in a seed that breaks no guarantee. It only counts in the comparison with the last release.
type Remark struct {
	Measure measure.Measure
	Text    string
}

// measuresOfRules has the rules of [judge.Seed] that are no guarantees.
var measuresOfRules = map[judge.Rule]measure.Measure{
	judge.OwnWritesRule: measure.MissedWrites,
	judge.HealthRule:    measure.FalseHealth,
	judge.WarningRule:   measure.FalseWarnings,
}

// JudgeSeed checks the guarantees in one attempt of a seed.
func JudgeSeed(p load.Play, facts Facts) Verdict {
	t := trial{Facts: facts, play: p}
	v := Verdict{Play: p, Sums: t.withoutHabits().sums()}

	// A progress notification that nobody has requested is only measured.
	t.play.Apps = map[string][]load.Record{
		load.Ours: slices.DeleteFunc(slices.Clone(t.ours()), loss.IsProgress), load.Official: t.official(),
	}
	lateUnlocks := t.overlapsAfterFailedUnlock()
	v.remark(measure.SecondHolders, lateUnlocks...)
	for _, f := range judge.Seed(t.play, t.truth()) {
		if f.Rule == judge.SafetyRule && !slices.Contains(lateUnlocks, f.Text) {
			v.add(f.Rule, f.Text)
		} else if m, isMeasured := measuresOfRules[f.Rule]; isMeasured {
			v.remark(m, f.Text)
		}
	}
	v.remark(measure.FalseWarnings, facts.FalseWarnings...)
	v.remark(measure.FalseLogLines, facts.LogFindings...)

	switch broken := t.brokenFailoverGuarantees(); {
	case len(broken) == 0:
	case t.machineMayExplain(broken):
		v.add(TimingRule, t.describeBroken(broken)+"; the machine may be overloaded")
	default:
		v.add(FailoverRule, t.describeBroken(broken))
	}
	v.add(RecoveryRule, checkRecovery(comparableRecovery(p.Recovery, facts.Plan))...)
	return v
}

func (v *Verdict) remark(m measure.Measure, texts ...string) {
	for _, text := range texts {
		v.Remarks = append(v.Remarks, Remark{m, text})
	}
}

// withoutHabits leaves out the workers that habits have added.
func (t trial) withoutHabits() trial {
	apps := map[string][]load.Record{}
	for client, records := range t.play.Apps {
		apps[client] = slices.DeleteFunc(slices.Clone(records), func(r load.Record) bool { return habit.Adds(r.Worker) })
	}
	t.play.Apps = apps
	return t
}
