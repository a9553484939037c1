package prober

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// withShims runs a test with a handle that reports no use of three members. Their shims are inside them.
func withShims(t *testing.T, test func(c *fakemember.Cluster, h *Handle, endpoints []Endpoint)) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379", "c:2379")
		defer c.Close()
		c.AddShims()
		config := Config{Endpoints: []Endpoint{{Address: "a:2379"}, {Address: "b:2379"}, {Address: "c:2379"}}, Dial: c.Dial, Identity: t.Name()}
		h := Open(config)
		defer h.Close()
		h.SetUse(nil)
		test(c, h, config.Endpoints)
	})
}

// heartbeatIntervals returns those of the shims that vouch for their members, and zero for the others.
func heartbeatIntervals(h *Handle) (intervals [3]time.Duration) {
	p := h.prober()
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, mem := range p.machine.members {
		if mem.shim.vouches(time.Now()) {
			intervals[i] = mem.shim.interval
		}
	}
	return intervals
}

func TestHeartbeatsFollowUseOnTheSameConnections(t *testing.T) {
	const often, rarely = 100 * time.Millisecond, 2 * time.Second
	withShims(t, func(c *fakemember.Cluster, h *Handle, endpoints []Endpoint) {
		expectIntervals := func(when string, after time.Duration, want [3]time.Duration) {
			t.Helper()
			time.Sleep(after)
			if got := heartbeatIntervals(h); got != want {
				t.Errorf("%s: heartbeats every %v, want %v", when, got, want)
			}
		}
		expectIntervals("at rest", 11*time.Second, [3]time.Duration{rarely, rarely, rarely})
		dials := c.Dials("")
		h.SetUse(map[Endpoint]Usage{endpoints[1]: Quiet})
		expectIntervals("with a stream", time.Millisecond, [3]time.Duration{rarely, often, rarely})
		h.SetUse(map[Endpoint]Usage{endpoints[1]: Busy})
		expectIntervals("with calls", time.Millisecond, [3]time.Duration{often, often, often})
		h.SetUse(nil)
		expectIntervals("at rest again", 21*time.Second, [3]time.Duration{rarely, rarely, rarely})
		if more := c.Dials("") - dials; more > 0 {
			t.Errorf("the changes took %d new connections", more)
		}
	})
}

func TestUseEndsTheWaitForAShimSearch(t *testing.T) {
	withShims(t, func(c *fakemember.Cluster, h *Handle, endpoints []Endpoint) {
		time.Sleep(600 * time.Millisecond)
		h.SetUse(map[Endpoint]Usage{endpoints[0]: Busy})
		time.Sleep(500 * time.Millisecond)
		const often = 100 * time.Millisecond
		if got := heartbeatIntervals(h); got != [3]time.Duration{often, often, often} {
			t.Errorf("heartbeats every %v, want all shims to be followed", got)
		}
	})
}

func TestShimSearchWaitsForTheFirstQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379")
		defer c.Close()
		setLost := func(lost bool) { c.Set(func() { c.Members[0].Lost, c.Members[1].Lost = lost, lost }) }
		setLost(true)
		h := Open(Config{Endpoints: []Endpoint{{Address: "a:2379"}, {Address: "b:2379"}}, Dial: c.Dial, Identity: t.Name()})
		defer h.Close()
		time.Sleep(time.Minute)
		if dials := c.Dials("a:2378"); dials > 0 {
			t.Errorf("%d connections to a shim before there was a quorum", dials)
		}
		setLost(false)
		time.Sleep(2 * time.Second)
		if c.Dials("a:2378") == 0 {
			t.Error("no shim was sought after the quorum had come")
		}
	})
}
