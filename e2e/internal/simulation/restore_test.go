package simulation

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

func TestRestoreTakesKeysAndTheRaftIndexBack(t *testing.T) {
	for _, opts := range []cluster.RestoreOptions{{}, {BumpRevision: 1000, NewClusterID: true}} {
		Run(t, func(t *testing.T, n *Network) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			c := start(t, n, cluster.Config{Auth: true})
			check(t, fault.GivePast(ctx, c, 200))
			admin := c.Members()[0].Client()
			_, err := admin.Put(ctx, "kept", "")
			check(t, err)
			snapshot, err := c.Snapshot(ctx)
			check(t, err)
			lost, err := admin.Put(ctx, "key", "lost")
			check(t, err)
			old, err := clientv3.New(c.ClientConfig())
			check(t, err)
			defer old.Close()

			check(t, c.Restore(ctx, snapshot, opts))
			got, err := admin.Get(ctx, "key")
			check(t, err)
			if want := lost.Header.Revision - 1 + int64(opts.BumpRevision); got.Count != 0 || got.Header.Revision != want {
				t.Errorf("%+v: %d keys at revision %d, want none at %d", opts, got.Count, got.Header.Revision, want)
			}
			if isNew := got.Header.ClusterId != lost.Header.ClusterId; isNew != opts.NewClusterID {
				t.Errorf("%+v: the cluster ID was %x, and is %x", opts, lost.Header.ClusterId, got.Header.ClusterId)
			}
			if get(t, old) == nil {
				t.Errorf("%+v: etcd has not held a token from before the restore", opts)
			}
		})
	}
}
