package verdict

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/judge"
)

// Expectation is what must hold besides safety. The zero value expects a failover, and that the official client gets
// stuck. The fields without a comment are those of scenario.Scenario.
type Expectation struct {
	Drained, Calm, Grey, Apart             bool
	Dropped, WritesWait, LockRPCs, Revoked bool
	MaxWait                                time.Duration

	LeaderMoves, LeaderStays bool         // They say what --move-slow-leader must do.
	FollowersDrain           bool         // Only the leader is left to get our calls.
	Declared                 []judge.Loss // They are the losses that the scenario itself excepts.
}

// Patience is how long a failover may take, not counting an election.
const Patience = 2 * time.Second

// failsOver reports whether a member fails without notice while others can serve.
func (e Expectation) failsOver() bool { return !e.Calm && !e.Drained && !e.Grey }

// CanFailOver reports whether one member fails and nothing hinders a move to another.
func CanFailOver(p draw.Plan) bool {
	kind := p.Faults[0].Kind
	oneFails := p.Members > 1 && len(p.Faults) == 1 && (kind == draw.Stall || kind == draw.Partition)
	// Behind the relay, clientv3 itself resumes the watches: one per round trip, and each backlog in one message.
	hardResume := p.Entry == draw.Gateway && (p.App.Watches > 10 || p.App.MaxReceive > 0)
	return oneFails && !hardResume && p.Obstacle == draw.NoObstacle && !p.Compacted && p.RTT <= draw.MaxNearRTT
}

// callsCanFailOver reports whether one member is partitioned, and nothing hinders a connection to another.
func callsCanFailOver(p draw.Plan) bool {
	return len(p.Faults) == 1 && p.Faults[0].Kind == draw.Partition && !p.Obstacle.PreventsConnections() && p.RTT <= draw.MaxNearRTT
}

// NeedsNoFailover reports whether no fault makes one member worse than another.
func NeedsNoFailover(p draw.Plan) bool {
	harmless := []draw.Kind{draw.LeaderMove, draw.StallAll, draw.UsersChange, draw.PasswordReset}
	return !slices.ContainsFunc(p.Faults, func(f draw.Fault) bool { return !slices.Contains(harmless, f.Kind) })
}
