//go:build unix

package robustness

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	recording "go.etcd.io/etcd/tests/v3/robustness/client"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// awaitTimeout allows for several elections. The scenarios check how fast a failover is.
const awaitTimeout = 15 * time.Second

// compactedStay is how long a watch waits for its lost member if the others have compacted its revision.
// See "Watches" in docs/calls.md.
const compactedStay = 30 * time.Second

// A witness is a recorded watch of all keys. Its response headers prove that a failover happened,
// without relying on what the client says about itself.
type witness struct {
	t         *testing.T
	ctx       context.Context
	client    *recording.RecordingClient
	responses clientv3.WatchChan
	member    uint64 // This member sent the last event.
	revision  int64  // This is the revision of the last event.
}

// newWitness returns a witness that has received an event.
func newWitness(ctx context.Context, t *testing.T, clients *clients) *witness {
	w := &witness{t: t, ctx: ctx, client: clients.add()}
	w.watchFrom(0)
	w.await("the first event", func() bool { return w.revision != 0 })
	return w
}

// newWitnessOn makes clients until one of them happens to watch on the given member. The others stay open
// until then, because the gateway gives a new stream to the member with the fewest.
func newWitnessOn(ctx context.Context, t *testing.T, clients *clients, m *cluster.Member) *witness {
	const attempts = 100
	for range attempts {
		w := newWitness(ctx, t, clients)
		if w.member == m.ID() {
			return w
		}
		defer w.client.Close()
	}
	t.Fatalf("none of %d clients watches on %s", attempts, m.Name)
	return nil
}

func (w *witness) watchFrom(revision int64) {
	const prefix, progressNotify, prevKV = true, true, true
	w.responses = w.client.Watch(w.ctx, "", revision, prefix, progressNotify, prevKV)
}

// await reads responses until done reports true. Only a compaction may end the watch.
func (w *witness) await(what string, done func() bool) {
	w.t.Helper()
	limit, timeout := awaitTimeout, time.After(awaitTimeout)
	for !done() {
		select {
		case <-timeout:
			if limit > awaitTimeout || !w.isCompacted() {
				w.t.Fatalf("waited %v for %s; the last event has revision %d", limit, what, w.revision)
			}
			limit, timeout = awaitTimeout+compactedStay, time.After(compactedStay)
		case r, open := <-w.responses:
			require.True(w.t, open, "the watch ended while waiting for %s", what)
			if errors.Is(r.Err(), rpctypes.ErrCompacted) {
				w.watchFrom(r.CompactRevision + 1)
				continue
			}
			require.NoError(w.t, r.Err(), "waiting for %s", what)
			for _, event := range r.Events {
				w.member, w.revision = r.Header.MemberId, event.Kv.ModRevision
			}
		}
	}
}

// isCompacted reports whether the cluster has compacted the revision from which the watch would resume.
func (w *witness) isCompacted() bool {
	_, err := w.client.Get(w.ctx, "witness", clientv3.WithRev(w.revision))
	return errors.Is(err, rpctypes.ErrCompacted)
}

// awaitWrites waits until the watch is phaseRevisions ahead of the store's current revision.
func (w *witness) awaitWrites(phase string) {
	w.t.Helper()
	current, err := w.client.Get(w.ctx, "witness")
	require.NoError(w.t, err, "a read %s", phase)
	w.await("writes "+phase, func() bool { return w.revision >= current.Header.Revision+phaseRevisions })
}
