package report

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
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

func TestBrokenFallbackConnectionMakesNoMemberUnreachable(t *testing.T) {
	pinned := conns.Status{Endpoint: prober.Endpoint{Address: "balancer:2379", Member: 1}, Member: prober.Healthy}
	fallback := conns.Status{Endpoint: prober.Endpoint{Address: "balancer:2379"}, Member: prober.Healthy, Fallback: true}
	got := observeReachability(nil, []conns.Status{fallback, pinned}, &prober.Snapshot{}, new(schedule.New(time.Now())))
	if len(got) != 1 || got[0].endpoint != pinned.Endpoint {
		t.Errorf("%+v are unreachable, want only the member whose own connection is broken", got)
	}
}
