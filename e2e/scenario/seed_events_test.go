package scenario

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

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

func TestOnlyAGatewayThatHandsOverMaySendAProgressNotification(t *testing.T) {
	reset := []draw.Fault{{Kind: draw.PasswordReset}}
	for name, c := range map[string]struct {
		plan draw.Plan
		left int
	}{
		"the gateway after a new password": {draw.Plan{Entry: draw.GRPCGateway, Auth: true, Faults: reset}, 1},
		"the gateway with a valid token":   {draw.Plan{Entry: draw.GRPCGateway, Auth: true}, 2},
		"a restart after a compaction":     {draw.Plan{Entry: draw.GRPCGateway, Compacted: true, Faults: []draw.Fault{{Kind: draw.GatewayRestart}}}, 1},
		"a restart without one":            {draw.Plan{Entry: draw.GRPCGateway, Faults: []draw.Fault{{Kind: draw.GatewayRestart}}}, 2},
		"the library":                      {draw.Plan{Entry: draw.New, Auth: true, Faults: reset}, 2},
	} {
		p := playOf(load.Record{What: load.QuietEvent}, load.Record{What: load.QuietEvent, Rev: 1})
		if got := len(withoutFarewells(c.plan, p).Apps[load.Ours]); got != c.left {
			t.Errorf("%s: %d records are left, want %d", name, got, c.left)
		}
	}
}

func TestOnlyClientv3MayFailALockOnAStaleStream(t *testing.T) {
	watch := load.Record{Worker: "lock 0", What: load.Locked, Err: rpctypes.ErrGRPCInvalidAuthToken.Error()}
	call := load.Record{Worker: "lock 0", What: load.Locked, Err: rpctypes.ErrInvalidAuthToken.Error()}
	for entry, want := range map[draw.Entry][]load.Record{draw.GRPCGateway: {call}, draw.New: {watch, call}} {
		plan := draw.Plan{Entry: entry, Auth: true, Faults: []draw.Fault{{Kind: draw.PasswordReset}}}
		if got := withoutStaleStreams(plan, playOf(watch, call)).Apps[load.Ours]; !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", entry, got, want)
		}
	}
}
