//go:build acceptance

package acceptance

import (
	"strconv"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// clientv3 forgets a watch that is cancelled during its creation, but does not tell the member. The official
// client is rid of those when its stream breaks, so ours must not keep them on the next stream.
func TestWatchesCancelledDuringCreationEndWithTheStream(t *testing.T) {
	t.Parallel()
	const cancelled, rtt = 200, 6 * time.Millisecond
	c := startWatchCluster(t, cluster.Config{Members: 1})
	m, app := c.Members()[0], newComparedClient(t, c.ClientConfig())
	w := &watchTest{T: t, admin: m.Client(), events: app.Watch(t.Context(), "quiet")}
	watchers := func() int { return pickerMetric(t, c, "etcd_debugging_mvcc_watcher_total")[0] }

	must(t, c.Network().Set(m.Name, cluster.ClientHost, cluster.Fault{Delay: rtt}))
	// On a busy machine, some watches are cancelled before their request is sent, or after its answer.
	eventually(t, setupTimeout, "the member has the cancelled watches", func() bool {
		missing := 1 + cancelled - watchers()
		for i := range missing {
			app.Watch(harnessContext(t, rtt/2), "cancelled/"+strconv.Itoa(i))
			time.Sleep(rtt)
		}
		return missing <= 0
	})

	m.Etcd().Kill()
	must(t, m.Start())
	must(t, m.Ready(harnessContext(t, setupTimeout)))
	w.mustDeliver(w.events, "quiet")
	must(t, c.Network().Set(m.Name, cluster.ClientHost, cluster.Fault{}))
	// Watches are created in order, so the count cannot be on its way up once a new one works.
	w.mustDeliver(app.Watch(t.Context(), "last"), "last")
	defer func() { t.Logf("the member has %d watchers", watchers()) }()
	eventually(t, 5*time.Second, "the member has only the two open watches", func() bool { return watchers() == 2 })
}
