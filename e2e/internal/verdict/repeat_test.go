package verdict

import (
	"testing"

	"github.com/quorumwise/quorumwise/e2e/judge"
)

func breaking(rules ...judge.Rule) (a Attempt) {
	for _, rule := range rules {
		a.add(rule, string(rule))
	}
	return a
}

func TestAFindingFailsIfItIsCertainOrComesAgain(t *testing.T) {
	pass, doubt, simulation := Attempt{}, Attempt{Doubts: []string{"so"}}, Simulation(4)
	slow, lossy, unsafe, needless := breaking(TimingRule), breaking(GuaranteeRule), breaking(judge.SafetyRule), breaking(FailoverRule)
	for name, c := range map[string]struct {
		policy   Policy
		attempts []Attempt
		want     Outcome
	}{
		"no finding":                    {simulation, []Attempt{pass}, Passed},
		"three of four repeats":         {simulation, []Attempt{slow, slow, pass, slow, slow}, Failed},
		"two of four":                   {simulation, []Attempt{slow, slow, pass, slow, pass}, Passed},
		"the rest could not confirm it": {simulation, []Attempt{slow, pass, pass}, Passed},
		"the repeats break another":     {simulation, []Attempt{slow, lossy, lossy, lossy, lossy}, Failed},
		"safety in a repeat":            {simulation, []Attempt{slow, pass, unsafe}, Failed},
		"a needless failure":            {simulation, []Attempt{needless}, Failed},
		"nothing is shown":              {simulation, []Attempt{doubt, doubt, doubt}, Inconclusive},
		"no repeats":                    {Simulation(0), []Attempt{slow}, Failed},

		"an unsafe seed":               {RealSeed, []Attempt{unsafe}, Failed},
		"a broken guarantee of a seed": {RealSeed, []Attempt{needless}, Failed},
		"a busy machine repeats it":    {RealSeed, []Attempt{slow, slow}, Failed},
		"it does not":                  {RealSeed, []Attempt{slow, pass}, Passed},
		"each attempt has a doubt":     {RealSeed, []Attempt{doubt, doubt}, Inconclusive},

		"an unsafe scenario":       {RealScenario, []Attempt{slow, unsafe}, Failed},
		"a broken guarantee":       {RealScenario, []Attempt{lossy}, Failed},
		"late twice":               {RealScenario, []Attempt{slow, slow}, Failed},
		"two different rules":      {RealScenario, []Attempt{needless, slow}, Failed},
		"the second attempt shows": {RealScenario, []Attempt{doubt, pass}, Passed},
	} {
		for i := range c.attempts {
			want := Undecided
			if i == len(c.attempts)-1 {
				want = c.want
			}
			if got := c.policy.Decide(c.attempts[:i+1]); got != want {
				t.Errorf("%s: %s after attempt %d, want %s", name, got, i+1, want)
			}
		}
	}
}
