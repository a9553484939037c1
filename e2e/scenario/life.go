package scenario

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	// pastEntries is more than a restored cluster commits until the end of the recovery check.
	pastEntries = 1000
	// lostWrites follow the snapshot, so that the clients have seen revisions which the restore takes back.
	lostWrites = 10
	// settleTime lets clients and shims connect, log in and start a session, before an event and after it.
	settleTime = 4 * time.Second
	// maxLifeTime is more than five members take to move in turn.
	maxLifeTime = 5 * time.Minute
)

// givePast comes before the applications start, so that even their first tokens have a high Raft index.
func (r *run) givePast(ctx context.Context) error {
	if !r.scenario.life.Past {
		return nil
	}
	if err := fault.GivePast(ctx, r.Cluster, pastEntries); err != nil {
		return fmt.Errorf("give the cluster a past: %w", err)
	}
	clock.Sleep(ctx, settleTime)
	return nil
}

// applyLifeEvent runs between the workload and the recovery check, and leaves the cluster healthy.
func (r *run) applyLifeEvent(ctx context.Context) (err error) {
	life := r.scenario.life
	if life.Event == draw.NoLifeEvent {
		return nil
	}
	clock.Sleep(ctx, settleTime)
	r.note("event: " + life.String())
	switch members := r.aimedFirst(r.Cluster.Members()); life.Event {
	case draw.AllRestart:
		err = r.restartAll(ctx, life)
	case draw.Restore:
		err = r.restoreAll(ctx, life)
	case draw.OneMoves:
		err = r.moveInTurn(ctx, life, members[:1])
	case draw.AllMove:
		err = r.moveInTurn(ctx, life, members)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", life.Event, err)
	}
	clock.Sleep(ctx, settleTime)
	return nil
}

func (s *Stage) restartAll(ctx context.Context, life draw.Life) error {
	fault.KillAll(s.Cluster)
	clock.Sleep(ctx, life.Down)
	return fault.StartAll(ctx, s.Cluster)
}

func (s *Stage) restoreAll(ctx context.Context, life draw.Life) error {
	snapshot, err := s.Cluster.Snapshot(ctx)
	if err != nil {
		return err
	}
	lastRevision, err := s.writeBeats(ctx, lostWrites)
	if err != nil {
		return err
	}
	fault.KillAll(s.Cluster)
	clock.Sleep(ctx, life.Down)
	if err := s.Cluster.Restore(ctx, snapshot, life.Options); err != nil {
		return err
	}
	// Without a bump, the official client's watches are silent until the revision is back where it was, which would
	// excuse ours. The pause lets the clients meet the lower revision first.
	clock.Sleep(ctx, settleTime)
	for revision := int64(0); err == nil && revision <= lastRevision; {
		revision, err = s.writeBeats(ctx, lostWrites)
	}
	return err
}

// writeBeats changes a watched key several times, and returns the last revision.
func (s *Stage) writeBeats(ctx context.Context, count int) (revision int64, err error) {
	leader, err := s.Cluster.Leader(ctx)
	if err != nil {
		return 0, err
	}
	for range count {
		resp, err := leader.Client().Put(ctx, load.BeatPrefix+leader.Name, "")
		if err != nil {
			return 0, err
		}
		revision = resp.Header.Revision
	}
	return revision, nil
}
