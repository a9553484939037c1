package scenario

import "github.com/quorumwise/quorumwise/e2e/judge"

// Exception exempts an unavoidable kind of loss from [judge.NeverWorse], which enforces the design goal that quorumwise
// is never worse than the official client. The exceptions that hold in every scenario are in package
// e2e/internal/verdict.
type Exception struct {
	// Loss is the kind of loss that is tolerated.
	Loss judge.Loss
	// Reason explains why the loss cannot be avoided.
	Reason string
}

var gatewayWatches = []Exception{{judge.LostQuietWatches,
	"the gateway does not read the stream, so the client resumes a quiet watch from a compacted revision"}}

// revokes describes etcd 3.7 and older. A leader that resumes after a pause still believes that it
// leads, and revokes the leases that were renewed elsewhere in the meantime.
const revokes = "a leader that was frozen for longer than a lease's TTL revokes the lease when it resumes"
