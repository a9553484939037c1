package report

import (
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

func TestRemedyAdvisesDiscoveryOnlyIfItIsNotSet(t *testing.T) {
	pinned := unreachableMember{endpoint: prober.Endpoint{Address: "balancer:2379", Member: 1}}
	for mode, want := range map[discovery.Mode]bool{discovery.Auto: true, discovery.Always: false} {
		if remedy := pinned.warning(mode).Remedy; strings.Contains(remedy, "--cluster") != want {
			t.Errorf("in mode %v, the remedy is %q", mode, remedy)
		}
	}
}
