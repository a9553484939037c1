package scenario

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
)

// limitation is a way in which the simulation differs from real processes.
type limitation string

const (
	workTakesNoTime limitation = "in virtual time, work takes no time"
	timersGoOn      limitation = "in virtual time, the timers of a frozen application go on"
)

// simulate plays a scenario once on the simulated network of the options. A seed draws more there.
func (sc Scenario) simulate(ctx context.Context, o Options) Try {
	if sc.plan != nil {
		sc = fromPlan(sc.seed, draw.Simulated(sc.seed))
	}
	if err := sc.Supported(o); err != nil {
		return Try{Status: Skipped, Why: []string{err.Error()}}
	}
	t := sc.attempt(ctx, o)
	for _, f := range t.findings {
		o.simulation.NoteFinding(string(f.Rule), f.Text)
	}
	for _, r := range t.remarks {
		o.simulation.NoteRemark(string(r.Measure), r.Text)
	}
	return t
}

// note adds a line to the timeline of a simulation.
func (s *Stage) note(text string) {
	if s.options.simulation != nil {
		s.options.simulation.Note(text)
	}
}

// whileDraining ends 'quorumshim drain' by a signal, because a simulated one cannot run a command.
func (s *Stage) whileDraining(ctx context.Context, m *cluster.Member, do func(context.Context, *Stage, *cluster.Member) error) error {
	cmd, err := s.drainCommand(m)
	if err != nil {
		return err
	}
	drain, err := cluster.Spawn(cmd, filepath.Join(s.options.Dir, m.Name+"-drain.log"))
	if err != nil {
		return err
	}
	defer drain.Stop(time.Second)
	for !strings.Contains(drain.Output(), "to end the drain") {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-drain.Done:
			return fmt.Errorf("drain %s: %s", m.Name, drain.Output())
		case <-ctx.Done():
			return fmt.Errorf("drain %s: %w", m.Name, ctx.Err())
		}
	}
	return do(ctx, s, m)
}
