package prober

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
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

// oldShim ignores request headers.
type oldShim struct{ *healthsvc.Server }

func (s oldShim) Watch(r *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	return s.Server.Watch(r, streamWithoutHeaders{stream})
}

type streamWithoutHeaders struct{ healthpb.Health_WatchServer }

func (s streamWithoutHeaders) Context() context.Context {
	return metadata.NewIncomingContext(s.Health_WatchServer.Context(), nil)
}

func TestHeartbeatsOfAnOldShimStayRegular(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379")
		defer c.Close()
		shim := healthsvc.NewServer()
		c.Members[0].Extra = func(s *grpc.Server) { healthpb.RegisterHealthServer(s, oldShim{shim}) }
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		p := newPeer(ctx, Config{Dial: c.Dial}, Endpoint{Address: "a:2379"})
		p.shim.setPace(sparse)
		go p.conn.maintain(ctx)
		beats := make(chan event, 1)
		go p.shim.listen(ctx, "a:2379", func(e event) { beats <- e })
		if beat := (<-beats).(heartbeat); beat.pace != regular || beat.interval != healthsvc.ShortestInterval {
			t.Errorf("got %+v, want a regular heartbeat", beat)
		}
	})
}

func TestSearchesForUnusedShimsAreSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const followers = 100
		var begun atomic.Int32
		for range followers {
			go func() {
				if f := (&shimFollower{pace: sparse}); f.awaitSearch(t.Context()) {
					begun.Add(1)
				}
			}()
		}
		time.Sleep(shimSearchDelay + shimSearchSpread/2)
		if n := begun.Load(); n < followers/5 || n > followers*4/5 {
			t.Errorf("%d of %d searches have begun in half the time", n, followers)
		}
		time.Sleep(shimSearchSpread / 2)
		if synctest.Wait(); begun.Load() != followers {
			t.Errorf("only %d of %d searches have begun", begun.Load(), followers)
		}
	})
}

func TestSparseHeartbeatThatWasUnderWayDoesNotVouchForAMemberInUse(t *testing.T) {
	sim := newSimulation(t, DefaultStallTolerance)
	for _, line := range []string{"all shim", "use", "use a=busy"} {
		sim.change(strings.Fields(line))
		sim.run(3*time.Second, &transcript{start: sim.now})
	}
	mem := sim.machine.members[0]
	report := membership.Report{Member: mem.facts.id, Quorum: true}
	sim.deliver(mem.serial, heartbeat{shim: "a", report: report, interval: 2 * time.Second, pace: sparse})
	if !mem.shim.vouches(sim.now) || mem.shim.vouches(sim.now.Add(time.Second)) {
		t.Errorf("the shim vouches for %v, want a regular interval", mem.shim.vouchesUntil.Sub(sim.now))
	}
}

// The search at the second member begins later, so its first heartbeat cannot show that.
func TestShimWithoutAnIDSpeaksForNeitherOfTwoMembersOnItsHost(t *testing.T) {
	now := time.Now()
	m := newMachine(now, Config{})
	m.setEndpoints([]Endpoint{{Address: "host:1"}, {Address: "host:2"}, {Address: "other:1"}})
	for i, shim := range []string{"host:2378", "host:2378", "other:2378"} {
		m.members[i].rtt.mean = time.Millisecond
		beat := heartbeat{shim: shim, report: membership.Report{Quorum: true}}
		if got, want := m.acceptsHeartbeat(now, m.members[i], beat), i == 2; got != want {
			t.Errorf("member %d accepts it: %t, want %t", i, got, want)
		}
	}
}

func TestOnlyAProberWithoutCallsYields(t *testing.T) {
	for use, want := range map[Usage]bool{Unused: true, Quiet: true, Busy: false} {
		now := time.Now()
		m := newMachine(now, Config{})
		m.setEndpoints([]Endpoint{{Address: "a"}, {Address: "b"}})
		m.setUse(now, true, func(Endpoint) Usage { return use })
		if got := m.advance(now).yields; got != want {
			t.Errorf("with use %d: %t, want %t", use, got, want)
		}
	}
}
