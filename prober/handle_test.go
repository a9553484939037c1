package prober

import (
	"bytes"
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// network connects a prober to fake members and records what it dials. The address "lb:2379" leads to a random one.
type network struct {
	*fakemember.Cluster
	mu     sync.Mutex
	random *rand.Rand
	dials  map[string]int
	conns  []net.Conn
}

func inNetwork(t *testing.T, test func(t *testing.T, n *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{Cluster: fakemember.New("a:2379", "b:2379", "c:2379"), random: rand.New(rand.NewPCG(1, 1)), dials: make(map[string]int)}
		t.Cleanup(n.Close)
		test(t, n)
	})
}

func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dials[address]++
	if address == "lb:2379" {
		address = n.Members[n.random.IntN(len(n.Members))].Address
	}
	conn, err := n.Dial(ctx, strings.Replace(address, "b:2378", "b:2379", 1))
	if err == nil {
		n.conns = append(n.conns, conn)
	}
	return conn, err
}

func (n *network) dialled(address string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dials[address]
}

func (n *network) dropConnections() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, conn := range n.conns {
		conn.Close()
	}
}

func (n *network) open(t *testing.T, c Config) *Handle {
	c.Dial, c.Identity = n.dial, t.Name()
	h := Open(c)
	t.Cleanup(h.Close)
	return h
}

func endpointsOf(hosts string) (endpoints []Endpoint) {
	for host := range strings.FieldsSeq(hosts) {
		endpoints = append(endpoints, Endpoint{Address: host + ":2379"})
	}
	return endpoints
}

func expectStates(t *testing.T, h *Handle, want ...State) {
	t.Helper()
	s, _ := h.Snapshot()
	if !slices.EqualFunc(s.Members, want, func(m Member, state State) bool { return m.State == state }) {
		t.Errorf("%+v, want %v", s.Members, want)
	}
}

func TestSoleUserChangesEndpointsInPlace(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.Members[1].Lost = true
		n.AddShims()
		h := n.open(t, Config{Endpoints: endpointsOf("a b")})
		time.Sleep(time.Second)
		dials := n.dialled("a:2379")
		h.SetEndpoints(endpointsOf("c b a a"))
		if s, _ := h.Snapshot(); len(s.Members) != 3 || s.Members[1].State != Unhealthy {
			t.Errorf("%+v, want three members at once, and b still unhealthy", s.Members)
		}
		h.SetEndpoints(endpointsOf("a c"))
		time.Sleep(time.Second)
		expectStates(t, h, Healthy, Healthy)
		if n.dialled("a:2379") != dials {
			t.Error("a was dialled again, want its connections kept")
		}
		dials = n.dialled("b:2378")
		n.dropConnections()
		time.Sleep(time.Second)
		if n.dialled("b:2378") != dials {
			t.Error("the shim of a removed endpoint is still followed")
		}
	})
}

func TestChangingEndpointsDoesNotAffectOtherUsers(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.Members[1].Lost = true
		first, second := n.open(t, Config{Endpoints: endpointsOf("a b c")}), n.open(t, Config{Endpoints: endpointsOf("a b c")})
		time.Sleep(time.Second)
		first.SetEndpoints(endpointsOf("a b"))
		expectStates(t, first, Healthy, Unhealthy)
		expectStates(t, second, Healthy, Unhealthy, Healthy)
		second.SetEndpoints(endpointsOf("a b"))
		if first.prober() != second.prober() {
			t.Error("users with the same endpoints have separate probers")
		}
		first.Close()
		first.Close()
		first.SetEndpoints(endpointsOf("c"))
		n.Set(func() { n.Members[1].Lost = false })
		time.Sleep(time.Second)
		expectStates(t, second, Healthy, Healthy)
	})
}

func TestMembersBehindALoadBalancerAreToldApart(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		var pinned []Endpoint
		for id := range membership.ID(3) {
			pinned = append(pinned, Endpoint{Address: "lb:2379", Member: id + 1})
		}
		h := n.open(t, Config{Endpoints: pinned})
		for range 3 { // Each new connection leads to a random member.
			n.dropConnections()
			time.Sleep(5 * time.Second)
		}
		expectStates(t, h, Healthy, Healthy, Healthy)
		n.Set(func() { n.Members[1].Lost = true })
		time.Sleep(700 * time.Millisecond)
		expectStates(t, h, Healthy, Unhealthy, Healthy)

		n.Set(func() { n.Members[1].Down = true })
		n.dropConnections()
		time.Sleep(20 * time.Second)
		before := n.dialled("lb:2379")
		time.Sleep(20 * time.Second)
		if dials := n.dialled("lb:2379") - before; dials > 20 || n.dialled("lb:2378") > 0 {
			t.Errorf("%d dials in 20 s for a member that is down, and %d for a shim", dials, n.dialled("lb:2378"))
		}
	})
}

func TestShimIsSoughtOnItsPortAndThenOnTheClientPort(t *testing.T) {
	for e, want := range map[Endpoint][]string{
		{Address: "a:2379"}:              {"a:2378", "a:2379"},
		{Address: "[fe80::1%eth0]:2379"}: {"[fe80::1%eth0]:2378", "[fe80::1%eth0]:2379"},
		{Address: "a:2379", Shim: "s:1"}: {"s:1"},
		{Address: "lb:2379", Member: 1}:  {"lb:2379"},
		{Address: "unix:/run/etcd"}:      {"unix:/run/etcd"},
		{Address: "a:b:c"}:               {"a:b:c"},
	} {
		if got := shimAddresses(e); !slices.Equal(got, want) {
			t.Errorf("%+v: %v, want %v", e, got, want)
		}
	}
}

func TestShimSearchBacksOffAndRestarts(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		oneShim(n.Cluster)
		n.open(t, Config{Endpoints: endpointsOf("a b")})
		time.Sleep(45 * time.Second)
		if searches, checks := n.dialled("a:2378"), n.Members[1].Requests("Range"); searches != 6 || checks > 3 {
			t.Errorf("%d searches for the shim of a, want 6; %d checks of b, whose shim is on port 2378", searches, checks)
		}
		n.dropConnections()
		time.Sleep(150 * time.Millisecond)
		if dials := n.dialled("b:2378"); dials != 2 {
			t.Errorf("%d dials, want a second one soon after the stream ended", dials)
		}
		n.Set(func() { n.Members[1].Silent = true })
		time.Sleep(timing.Memory + time.Second)
		if dials := n.dialled("b:2378"); dials != 3 {
			t.Errorf("%d dials, want a third one after the stream fell silent", dials)
		}
	})
}

func TestWarningIsLoggedOnceWithItsRemedy(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.Members[0].Login, n.Members[1].Login, n.Members[2].Lost = true, true, true
		var log bytes.Buffer
		h := n.open(t, Config{Endpoints: endpointsOf("a b c"), Logger: slog.New(slog.NewTextHandler(&log, nil))})
		time.Sleep(20 * time.Second)
		h.Close()
		for text, want := range map[string]int{
			`cause=leader_unknown remedy="log in`: 1, `INFO msg="quorumwise: etcd member is healthy`: 2,
			`WARN msg="quorumwise: etcd member is unhealthy`: 1, "suspect": 0,
		} {
			if got := strings.Count(log.String(), text); got != want {
				t.Errorf("%q was logged %d times, want %d:\n%s", text, got, want, &log)
			}
		}
		if s, _ := h.Snapshot(); s.Members[1].ID != 2 {
			t.Errorf("%+v, want its ID even without a login", s.Members[1])
		}
	})
}

func TestDiscoveredAddressOfAnotherClusterIsOnlyIdentified(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		h := n.open(t, Config{Endpoints: []Endpoint{{Address: "a:2379", Cluster: 7}, {Address: "b:2379", Cluster: 8}}})
		time.Sleep(3 * time.Second)
		expectStates(t, h, Healthy, Unhealthy)
		s, _ := h.Snapshot()
		if calls := n.Members[1].Requests("Status"); calls > 0 || s.Members[1].Reason != "belongs to another cluster, 7" {
			t.Errorf("%+v after %d Status calls, want none, since they log in", s.Members[1], calls)
		}
	})
}

func TestShimInsideAMemberIsHeardThroughALoadBalancer(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.AddShims()
		h := n.open(t, Config{Endpoints: []Endpoint{{Address: "lb:2379", Member: 1}, {Address: "lb:2379", Member: 2}}})
		n.Set(func() { n.Members[1].Heartbeat = func(r *membership.Report) { r.Draining = true } })
		time.Sleep(2 * time.Second)
		expectStates(t, h, Healthy, Excluded)
	})
}
