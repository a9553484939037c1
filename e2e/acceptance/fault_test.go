//go:build acceptance

package acceptance

import (
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// memberLosses are the common ways to lose a member.
var memberLosses = []fault.Kind{fault.Cut, fault.HostUnreachable, fault.Frozen, fault.Killed}

// injectFault returns the function that heals the fault. It also waits until a killed member is ready again.
func injectFault(t *testing.T, kind fault.Kind, c *cluster.Cluster, m *cluster.Member) (heal func()) {
	t.Helper()
	undo, err := kind.Inject(c, m)
	must(t, err)
	return func() {
		t.Helper()
		must(t, undo())
		if kind == fault.Killed {
			must(t, m.Ready(harnessContext(t, setupTimeout)))
		}
	}
}
