package scenario

import (
	"os"

	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/internal/warned"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/prober"
)

// checkWarningsVariable has false warnings fail a scenario on real processes too. It is for our CI: a user's etcd or
// machine can justify warnings that the harness knows nothing of.
const checkWarningsVariable = "QUORUMWISE_CHECK_WARNINGS"

// falseWarnings returns the lines in the logs of a finished run that blame the set-up without a reason.
func (r *run) falseWarnings() ([]string, error) {
	if r.options.simulation == nil && os.Getenv(checkWarningsVariable) == "" {
		return nil, nil
	}
	var justified []prober.Cause
	if plan := r.scenario.plan; plan != nil {
		justified = verdict.JustifiedWarnings(*plan)
	}
	if r.options.simulation == nil && !r.options.Hosts {
		// Peers dial a relay's port instead of etcd's, so the shims really cannot drop late writes.
		justified = append(justified, prober.Cause(healthsvc.CauseLateWrites))
	}
	return warned.Falsely(r.options.Dir, justified...)
}
