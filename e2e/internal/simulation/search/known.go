package search

import (
	"regexp"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/judge"
)

// cause is a fault of the product that is known and not yet mended. Its findings do not fail a search, so that new
// ones stand out. Delete the entry with the fault.
type cause struct {
	name     string
	needs    func(draw.Plan) bool // What a seed must have drawn for the fault to occur.
	findings *regexp.Regexp       // It is matched against "rule: text".
}

var knownCauses = []cause{
	{
		name: "a leader has forgotten the token, and the deadline of a distant write has no room for a login",
		needs: func(p draw.Plan) bool {
			forgetsTokens := p.Auth && !p.JWT && p.Has(draw.Restart)
			return forgetsTokens && 2*p.RTT > p.Habits.Rare.Deadline
		},
		findings: regexp.MustCompile(`the first: rare 0's put .*deadline exceeded`),
	},
	{
		name:     "clientv3 does not log in when a Lock or Campaign is refused for an outdated JWT, and no broken stream makes ours",
		needs:    func(p draw.Plan) bool { return p.JWT && p.OutlivesTokens() },
		findings: regexp.MustCompile(`^losses without a fault: .*the first: (lockrpc|campaign) .*revision of auth store is old`),
	},
}

// withoutKnown removes the findings of a seed that the causes explain, and returns those that did.
func (a attempt) withoutKnown(j job, causes []cause) (rest attempt, found []cause) {
	if !j.isSeed() {
		return a, nil
	}
	plan := draw.Simulated(j.Seed)
	a.Findings = slices.Clone(a.Findings)
	for _, c := range causes {
		before := len(a.Findings)
		a.Findings = slices.DeleteFunc(a.Findings, func(f judge.Finding) bool {
			return c.needs(plan) && c.findings.MatchString(string(f.Rule)+": "+f.Text)
		})
		if len(a.Findings) < before {
			found = append(found, c)
		}
	}
	return a, found
}

func describeCauses(causes []cause) string {
	var names []string
	for _, c := range causes {
		names = append(names, c.name)
	}
	return strings.Join(names, "; ")
}
