package scenario

import "github.com/quorumwise/quorumwise/e2e/judge"

// Exception is an unavoidable loss that a scenario exempts from [judge.NeverWorse].
// Each one is also listed in docs/guarantees.md.
type Exception struct {
	Loss   judge.Loss
	Reason string
}

var gatewayWatches = []Exception{{judge.LostQuietWatches,
	"the gateway does not read the stream, so the client resumes a quiet watch from a compacted revision"}}

// revokes describes etcd 3.7 and older. A leader that resumes after a pause still believes that it
// leads, and revokes the leases that were renewed elsewhere in the meantime.
const revokes = "a leader that was frozen for longer than a lease's TTL revokes the lease when it resumes"
