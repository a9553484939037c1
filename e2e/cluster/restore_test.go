//go:build acceptance

package cluster

import (
	"context"
	"testing"
	"time"
)

func TestMembersTakeWritesAfterARestore(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n := NewRelays()
	t.Cleanup(func() { n.Close() })
	c := start(t, Config{Network: n, Auth: true})
	first := c.Members()[0]
	oldID := first.ID()
	snapshot, err := c.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Restore(ctx, snapshot+".missing", RestoreOptions{}); err == nil {
		t.Fatal("a restore without a snapshot has succeeded")
	}
	takes(t, first)

	if err := c.Restore(ctx, snapshot, RestoreOptions{BumpRevision: 1000, NewClusterID: true}); err != nil {
		t.Fatal(err)
	}
	if first.ID() == oldID {
		t.Errorf("%s has kept its ID", first.Name)
	}
	for _, m := range c.Members() {
		takes(t, m)
	}
}
