package fault

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

const (
	// pastKey never exists. Deleting it takes a Raft entry, but changes neither the keys nor the revision.
	pastKey = "quorumwise-past"
	// pastWriters write at once, so that etcd batches their entries.
	pastWriters = 100
)

// GivePast adds Raft entries to the log of a healthy cluster, and then restarts all members, which raises the term. A
// later restore takes both back, so etcd holds the simple tokens that it issues from now on for at least that many
// entries. Keys and the revision stay as they are.
func GivePast(ctx context.Context, c *cluster.Cluster, entries int) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	var writers errgroup.Group
	writers.SetLimit(pastWriters)
	for range entries {
		writers.Go(func() error {
			_, err := leader.Client().Delete(ctx, pastKey)
			return err
		})
	}
	if err := writers.Wait(); err != nil {
		return fmt.Errorf("fill the log of %s: %w", leader.Name, err)
	}
	KillAll(c)
	return StartAll(ctx, c)
}

// KillAll kills the etcd processes of all members at once, and waits until they have exited.
func KillAll(c *cluster.Cluster) {
	for _, m := range c.Members() {
		m.Etcd().Signal(os.Kill)
	}
	for _, m := range c.Members() {
		<-m.Etcd().Done
	}
}

// StartAll starts the members after [KillAll], and waits until each knows a leader.
func StartAll(ctx context.Context, c *cluster.Cluster) error {
	for _, m := range c.Members() {
		if err := m.Start(); err != nil {
			return err
		}
	}
	for _, m := range c.Members() {
		if err := m.Ready(ctx); err != nil {
			return err
		}
	}
	return nil
}
