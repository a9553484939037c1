package search

import (
	"regexp"
	"slices"
	"strings"
	"time"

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
		name:     "the gateway loses a cancel, or delays a progress request, that precedes `created`",
		needs:    func(p draw.Plan) bool { return p.Habits.Stubs.Hasty },
		findings: regexp.MustCompile(`stub-hasty \d`),
	},
	{
		name:     "half-closed streams use up the gateway's limit for a connection",
		needs:    func(p draw.Plan) bool { return p.Habits.Stubs.Abandoned > 0 },
		findings: regexp.MustCompile(`the gateway takes \d+ calls at once`),
	},
	{
		name: "a quiet watch ends as compacted when the gateway restarts",
		needs: func(p draw.Plan) bool {
			return p.Has(draw.GatewayRestart) && (p.Compacted || p.Compaction > 0)
		},
		findings: regexp.MustCompile(`lost quiet watches: .* has been compacted`),
	},
	{
		name:     "a watch that is older than its token waits up to 5 s for its member behind the gateway",
		needs:    func(p draw.Plan) bool { return p.Entry == draw.GRPCGateway && p.OutlivesTokens() },
		findings: regexp.MustCompile(`^(timing|longest wait): watch \w+ waited [2-6]\.\d s`),
	},
	{
		name: "a leader that has lost or never seen a token refuses a client of the gateway that cannot log in again",
		needs: func(p draw.Plan) bool {
			return p.Habits.Stubs.Header != "" && p.Auth && !p.JWT && (p.OutlivesTokens() || p.Has(draw.Restart))
		},
		findings: regexp.MustCompile(`the first: (stub-\w+|lockrpc|campaign) .*invalid auth token`),
	},
	{
		name:     "the gateway's streams get no error while all members are down",
		needs:    func(p draw.Plan) bool { return p.Entry == draw.GRPCGateway && p.Members == 1 && p.Has(draw.Restart) },
		findings: regexp.MustCompile(`^progress: stub-(watch|lease) `),
	},
	{
		name:     "the wait after a rest uses up the deadline of a distant client's write",
		needs:    func(p draw.Plan) bool { return p.Habits.Rare.Writes && 2*p.RTT > p.Habits.Rare.Deadline },
		findings: regexp.MustCompile(`the first: rare 0's put .*deadline exceeded`),
	},
	{
		name:     "some watches of an only member stay on a dead connection that has been replaced",
		needs:    func(p draw.Plan) bool { return p.Members == 1 && p.Has(draw.NATForgets) },
		findings: regexp.MustCompile(`^timing: watch \w+ waited .* on a dead connection`),
	},
	{
		name: "working connections are replaced when all members return from a stall that outlasted a ping",
		needs: func(p draw.Plan) bool {
			return slices.ContainsFunc(p.Faults, func(f draw.Fault) bool { return f.Kind == draw.StallAll && f.For > 8*time.Second })
		},
		findings: regexp.MustCompile(`^timing: \d+ working connections were given up`),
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
