//go:build acceptance

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// onNetworks runs a test on each network, all at the same time.
func onNetworks(t *testing.T, test func(*testing.T, Network)) {
	t.Parallel()
	for name, open := range map[string]func() (Network, error){
		"relays": func() (Network, error) { return NewRelays(), nil },
		"hosts":  NewHosts,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, network(t, open))
		})
	}
}

// network opens a network that ends with the test. It skips the test where this machine can't have one.
func network(t *testing.T, open func() (Network, error)) Network {
	t.Helper()
	n, err := open()
	if errors.Is(err, os.ErrPermission) || errors.Is(err, exec.ErrNotFound) || errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

// A fault means the same on every network.
func TestFaults(t *testing.T) {
	drop, large := Fault{Drop: true}, Fault{DropLarge: true}
	onNetworks(t, func(t *testing.T, n Network) {
		c := start(t, Config{Network: n})
		leader, follower := roleOf(t, c)
		for _, test := range []faultCase{
			{name: "none", small: true, large: true, hears: true, sends: true},
			{name: "cut off", in: drop, out: drop},
			{name: "hears nothing", in: drop, sends: true},
			{name: "is not heard", out: drop, hears: true},
			{name: "large packets", in: large, out: large, small: true, hears: true, sends: true},
		} {
			t.Run(test.name, func(t *testing.T) {
				var wrong []string
				for attempt := range test.attempts() {
					between(t, n, c, follower, test.in, test.out)
					wrong = test.observe(t, leader, follower, fmt.Sprint(test.name, attempt))
					between(t, n, c, follower, Fault{}, Fault{})
					if takes(t, follower); len(wrong) == 0 {
						return
					}
				}
				t.Error(strings.Join(wrong, "\n"))
			})
		}
	})
}

type faultCase struct {
	name         string
	in, out      Fault // of what the follower receives, and sends
	small, large bool  // whether it takes such writes
	hears, sends bool  // whether the leader's writes reach it, and its own the leader
}

// attempts allows for TCP: without acknowledgements it sends new data only until its first timeout, after
// about 200 ms. On a busy machine, the write that should pass one way can come later than that.
func (f faultCase) attempts() int {
	if f.in != f.out {
		return 3
	}
	return 1
}

// observe returns what differs from the case.
func (f faultCase) observe(t *testing.T, leader, follower *Member, key string) (wrong []string) {
	check := func(what string, got, want bool) {
		if got != want {
			wrong = append(wrong, fmt.Sprintf("%s: %v, not %v", what, got, want))
		}
	}
	check("the others take a write", put(leader, key+" leader", 1, soon) == nil, true)
	check("the follower takes a small write", takesWrite(follower, key+" small", 1, f.small), f.small)
	check("the follower has the leader's write", has(t, follower, key+" leader", f.hears), f.hears)
	check("the leader has the follower's write", has(t, leader, key+" small", f.sends), f.sends)
	check("the follower takes a large write", takesWrite(follower, key+" large", 10*largePacket, f.large), f.large)
	return wrong
}

// between sets the faults between one member and all others.
func between(t *testing.T, n Network, c *Cluster, one *Member, in, out Fault) {
	t.Helper()
	for _, m := range c.Members() {
		if m != one {
			if err := errors.Join(n.Set(m.Name, one.Name, in), n.Set(one.Name, m.Name, out)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func takesWrite(m *Member, key string, size int, expected bool) bool {
	if expected {
		return put(m, key, size, soon) == nil
	}
	return put(m, key, size, wait) == nil
}

// has says whether a member knows a key, without asking the others.
func has(t *testing.T, m *Member, key string, expected bool) bool {
	t.Helper()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) { // it may be on its way
		ctx, cancel := context.WithTimeout(t.Context(), soon)
		got, err := m.Client().Get(ctx, key, clientv3.WithSerializable())
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		if got.Count > 0 || !expected || time.Since(began) > soon {
			return got.Count > 0
		}
	}
}
