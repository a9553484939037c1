package scenario

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// playOf lasts for 16 s from its fault, in which the cluster always serves.
func playOf(ours ...load.Record) load.Play {
	return load.Play{Fault: second(0), Ended: second(16), Beats: []time.Time{second(16)}, Apps: map[string][]load.Record{load.Ours: ours}}
}

func TestAGatewayRestartExceptsOnlyTheCallsThatItHit(t *testing.T) {
	restart := exposure{incidents: []incident{{kind: draw.GatewayRestart, period: period{second(1), second(2)}}}}
	for begin, want := range map[int]bool{0: true, 3: true, 5: false} {
		p := playOf(load.Record{What: load.Put, Begin: second(begin), End: second(begin + 1), Err: "EOF"})
		got := slices.Contains(Scenario{Exceptions: restartExceptions(p, restart)}.exceptedLosses(), judge.FailedWrites)
		if got != want {
			t.Errorf("a write of second %d is excepted: %v, want %v", begin, got, want)
		}
	}
}

func TestADeadConnectionMustBeLeft(t *testing.T) {
	plan := draw.Plan{Entry: draw.New, Faults: []draw.Fault{{Kind: draw.NATForgets}}}
	forgotten := exposure{incidents: []incident{{kind: draw.NATForgets, period: period{second(0), second(13)}}}}
	for err, want := range map[string]int{"": 0, "context deadline exceeded": 1} {
		p := playOf(load.Record{Worker: "get 0", What: load.Get, Begin: second(0), End: second(10), Err: err})
		if got := checkDeadConnections(plan, p, forgotten); len(got) != want {
			t.Errorf("a read that ends with %q after 10 s: got %q, want %d findings", err, got, want)
		}
	}
}

func TestOnlyTheGatewayWithAStaleTokenMaySendAProgressNotification(t *testing.T) {
	reset := []draw.Fault{{Kind: draw.PasswordReset}}
	for name, c := range map[string]struct {
		plan draw.Plan
		left int
	}{
		"the gateway after a new password": {draw.Plan{Entry: draw.GRPCGateway, Auth: true, Faults: reset}, 1},
		"the gateway with a valid token":   {draw.Plan{Entry: draw.GRPCGateway, Auth: true}, 2},
		"the library":                      {draw.Plan{Entry: draw.New, Auth: true, Faults: reset}, 2},
	} {
		p := playOf(load.Record{What: load.QuietEvent}, load.Record{What: load.QuietEvent, Rev: 1})
		if got := len(withoutFarewells(c.plan, p).Apps[load.Ours]); got != c.left {
			t.Errorf("%s: %d records are left, want %d", name, got, c.left)
		}
	}
}
