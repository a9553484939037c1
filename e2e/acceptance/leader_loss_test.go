//go:build acceptance

package acceptance

import (
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/internal/leaderloss"
)

// This is the quick form of the table that package leaderloss prints.
func TestLeaderLossFailsHardlyAnyWriteAfterAPause(t *testing.T) {
	// The limit is absolute, because the official client's count varies too much in a few runs. Without the quorum
	// check before a write, the partition fails nine or more.
	const maxFailed = 4
	simulate(t, func(t *testing.T) {
		var total leaderloss.Counts
		for _, kind := range []fault.Kind{fault.Cut, fault.HostUnreachable, fault.Frozen} {
			run := leaderloss.Run{
				Deployment: leaderloss.Deployment{Shims: true, TLS: true, Passwords: true},
				Workload:   leaderloss.PausingWriters, Fault: kind, Seed: 1,
			}
			counts, err := run.Measure(t.Context(), newNetwork(t), t.TempDir())
			must(t, err)
			t.Logf("%s: the official client, the library and the gateway have failed %v writes", kind, counts)
			total = total.Plus(counts)
		}
		for _, ours := range []leaderloss.Client{leaderloss.Library, leaderloss.Gateway} {
			if total[ours].Lost > maxFailed {
				t.Errorf("%s: %v writes have failed, want at most %d", ours, total[ours], maxFailed)
			}
		}
	})
}
