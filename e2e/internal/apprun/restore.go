package apprun

import (
	"context"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

const (
	// pastEntries is the length of the Raft log when the application starts. A restored cluster holds calls with an
	// old simple token until its log is that long again.
	pastEntries = 5000
	// snapshotAge is the time between the snapshot and the crash. The restore takes back the writes of that time.
	snapshotAge = time.Second
	// revisionBump is far more than the revisions that the restore takes back.
	revisionBump = 1_000_000_000
	// restoreOutage and restoreRecovery are the defaults of --for and --after.
	restoreOutage   = 2 * time.Second
	restoreRecovery = 10 * time.Second
)

// Restores are the scenarios that restore the cluster under a running application. They need [Config.HasPast].
var Restores = []scenario.Scenario{
	{Name: "restore", About: "All members are killed and restored from a snapshot.",
		Act: restore, For: restoreOutage, After: restoreRecovery},
	{Name: "gateway-grpc-restore", About: "All members are killed and restored from a snapshot while a client uses the gateway with --grpc.",
		Act: restore, For: restoreOutage, After: restoreRecovery, GRPC: true},
}

// restore is a [scenario.Act] that takes a snapshot and kills all members. Healing it restores them.
func restore(ctx context.Context, s *scenario.Stage) (heal func() error, err error) {
	snapshot, err := s.Cluster.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	clock.Sleep(ctx, snapshotAge)
	fault.KillAll(s.Cluster)
	return func() error {
		if ctx.Err() != nil {
			return nil // The run has ended, and needs no cluster any more.
		}
		return s.Cluster.Restore(ctx, snapshot, cluster.RestoreOptions{BumpRevision: revisionBump, NewClusterID: true})
	}, nil
}
