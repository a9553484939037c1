//go:build acceptance

package command

import (
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// This test starts child processes.

func TestForcedNewClusterIsOutvoted(t *testing.T) {
	members := startStubMembers(t, 3)
	members[2].forcedNewCluster.Store(true)
	t.Setenv("QUORUMSHIM_SHIM_PORT", testport.Free(t))
	addresses := strings.NewReplacer("A", members[0].address, "B", members[1].address, "C", members[2].address)
	const outvoted = `(?s)two leaders.*\[m1, m2, m3\] and \[m3\].*--force-new-cluster.*quorumshim: m3 is unhealthy\n`
	for _, tt := range []struct {
		args   string
		code   int
		output string
	}{
		{"status --endpoints C,A,B", 1, outvoted},
		{"status --endpoints C,A,B --cluster", 1, outvoted},
		{"status --endpoints A --cluster", 1, outvoted},
		{"status --endpoints C,A,B -w json", 1, `"cause": "mixed_clusters"`},
		{"status --endpoints C,A", 1, "(?s)two leaders.*m3 is unhealthy, m1 is unhealthy"},
		{"status --endpoints C,A,B --without m2", 1, "m2 must stay.*two leaders"},
		{"drain m2 --endpoints A -- true", 1, "m2 must stay.*two leaders"},
		{"drain m3 --endpoints C,A -- true", 1, "m3 must stay.*two leaders"},
		{"drain m3 --endpoints C,A,B -- true", 0, "m3 is back"},
	} {
		t.Run(tt.args, func(t *testing.T) {
			for i := 0; i < 10 && !t.Failed(); i++ { // The result must not depend on which endpoint answers first.
				expectExit(t, tt.code, tt.output, strings.Fields(addresses.Replace(tt.args))...)
			}
		})
	}
}
