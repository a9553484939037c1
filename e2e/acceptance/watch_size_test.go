//go:build acceptance

package acceptance

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The stalled member sends each event on its own. Another member sends all that the watch has missed in one
// message, which exceeds the limit.
func TestWatchWithAReceiveLimitSurvivesAStall(t *testing.T) {
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{})
	cfg := c.ClientConfig()
	cfg.MaxCallRecvMsgSize = 2 << 20
	w := watchOnFollower(t, c, newComparedClient(t, cfg))
	var got, want []int64
	w.freeze(func() {
		for range 5 {
			want = append(want, w.put("quiet", strings.Repeat("x", 600_000)))
		}
	})
	for len(got) < len(want) {
		r := w.next(w.events)
		if len(r.Events) == 0 {
			t.Fatalf("the watch ended after %d events: %v", len(got), r.Err())
		}
		for _, e := range r.Events {
			got = append(got, e.Kv.ModRevision)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the revisions %v, want %v", got, want)
	}
	w.mustDeliver(w.events, "quiet")
}
