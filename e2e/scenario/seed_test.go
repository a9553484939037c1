package scenario

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// commandRecorder keeps the arguments of the programs that start on a simulated network, with a line for each.
type commandRecorder struct {
	*simulation.Network
	lines string
}

func (r *commandRecorder) Command(host, program string, args ...string) (*exec.Cmd, error) {
	r.lines += strings.Join(args, " ") + "\n"
	return r.Network.Command(host, program, args...)
}

func TestDrawnTimersReachEtcdAndTheShims(t *testing.T) {
	plan := draw.Plan{Members: 3, Shims: true, Faults: []draw.Fault{{Kind: draw.Restart}}}
	plan.Timers = habit.Timers{ElectionTimeout: 5 * time.Second, HeartbeatInterval: 250 * time.Millisecond}
	simulation.Run(t, func(t *testing.T, n *simulation.Network) {
		commands := &commandRecorder{Network: n}
		stage, err := Setup(virtual.With(t.Context(), commands), fromPlan(0, plan), Options{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		defer stage.Close()
		for flag, want := range map[string]int{"--election-timeout 5000": 2 * plan.Members, "--heartbeat-interval 250": plan.Members} {
			if got := strings.Count(commands.lines, flag); got != want {
				t.Errorf("%d programs have %s, want %d:\n%s", got, flag, want, commands.lines)
			}
		}

		time.Sleep(plan.Timers.ElectionTimeout) // A member that has just started advances its election timer.
		old, err := stage.Cluster.Leader(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		old.Etcd().Kill()
		const defaultElection = 3 * time.Second
		time.Sleep(defaultElection)
		if current, err := stage.Cluster.Leader(t.Context()); current != old {
			t.Errorf("the followers have given up their leader within %v, as with etcd's default timers (error: %v)", defaultElection, err)
		}
	})
}
