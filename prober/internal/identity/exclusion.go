package identity

import (
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
)

// ExclusionCause is why a member should get no calls, whatever its checks say.
type ExclusionCause int

// The causes, in the order of their precedence.
const (
	NotExcluded ExclusionCause = iota
	Foreign
	Learner
	Removed
	Corrupt
	Draining
)

// Exclusion says why and since when a member is excluded.
type Exclusion struct {
	Cause ExclusionCause
	Since time.Time
}

// votes reports whether a member takes part in rounds, as all do but learners and members of another cluster. A draining
// member is excluded but still takes part, so that stopping all shims at once does not look like an outage.
func (mem *member) votes() bool {
	return mem.exclusion.Cause != Foreign && mem.exclusion.Cause != Learner
}

// exclusionCause returns why a member must get no calls. Its checks would not show these causes: a corrupt member, for
// example, keeps answering reads.
//
// A member is corrupt while a CORRUPT alarm names it. That is learned from its heartbeats or from Status, see
// [factsAreStale].
func (t *Tracker) exclusionCause(mem *member, verdict finding.Verdict) ExclusionCause {
	switch {
	case t.isForeign(mem):
		return Foreign
	case mem.facts.learner:
		return Learner
	case t.roster.showsRemoval(mem.facts.id, verdict):
		return Removed
	case mem.facts.corrupt:
		return Corrupt
	case mem.facts.draining:
		return Draining
	}
	return NotExcluded
}

// updateExclusions lets a member return without a history: a restart during a drain is no relapse.
func (t *Tracker) updateExclusions(now time.Time, verdicts []finding.Verdict) {
	for i, mem := range t.members {
		verdict := verdicts[i]
		if t.abstains {
			verdict = finding.Verdict{State: finding.Unknown} // It is about to be forgotten.
		}
		cause := t.exclusionCause(mem, verdict)
		if cause == mem.exclusion.Cause {
			continue
		}
		mem.exclusion = Exclusion{Cause: cause, Since: now}
		if cause == NotExcluded {
			t.news.Forget = append(t.news.Forget, i)
		}
	}
}

// ExclusionReason says why a member is excluded.
func (t *Tracker) ExclusionReason(i int) string {
	switch mem := t.members[i]; mem.exclusion.Cause {
	case Foreign:
		if t.anyMember(func(other *member) bool { return other.votes() && other.facts.cluster == mem.facts.cluster }) {
			return "has a quorum under another leader than the majority of the endpoints"
		}
		return "belongs to another cluster, " + mem.facts.cluster.String()
	case Learner:
		return "is a learner"
	case Removed:
		return "is no longer a member of the cluster"
	case Corrupt:
		return "has a CORRUPT alarm"
	default:
		return "drains"
	}
}
