package verdict

import (
	"time"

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
