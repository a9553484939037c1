//go:build acceptance && unix

package acceptance

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/healthsvc"
)

const (
	handedOver       = "handed over the leadership"
	asRoot           = "--user=" + cluster.RootUser + ":" + cluster.RootPassword
	defaultDrainTime = 5 * time.Second
)

// awaitShims waits until every shim has seen a quorum under the current leader, which it returns.
func awaitShims(t *testing.T, c *cluster.Cluster) *cluster.Member {
	leader := leaderOf(t, c)
	for _, m := range c.Members() {
		shimAwait(t, c, m, "it knows the leader", func(s healthsvc.State) bool { return s.Serving && uint64(s.Leader) == leader.ID() })
	}
	return leader
}

// stopShims sends SIGTERM to the members' shims at once, and returns how long the last one took to exit.
func stopShims(t *testing.T, members ...*cluster.Member) time.Duration {
	began := time.Now()
	for _, m := range members {
		must(t, m.Shim().Signal(syscall.SIGTERM))
	}
	for _, m := range members {
		if code := m.Shim().ExitCode(); code != 0 {
			t.Errorf("the shim of %s has exited with %d:\n%s", m.Name, code, m.Shim().Output())
		}
	}
	return time.Since(began)
}

// expectOrdinaryDrain allows a shim one heartbeat and a few round trips beyond its drain time.
func expectOrdinaryDrain(t *testing.T, took time.Duration) {
	if took < defaultDrainTime || took > defaultDrainTime+200*time.Millisecond {
		t.Errorf("the stop took %v, want %v", took, defaultDrainTime)
	}
}

// The RTT between the members makes a transfer long enough for some writes to meet it.
func TestHandoverLetsTheLeaderRestartWithoutAFailedCall(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3, TLS: true, Auth: true, ShimFlags: []string{"--handover=always", asRoot}})
		for _, m := range c.Members() {
			must(t, c.SetPeerFault(m, cluster.Fault{Delay: 5 * time.Millisecond}))
		}
		library := newClient(t, c.ClientConfig())
		cfg := grpcGatewayStart(t, c, "--lend-certificate").plainConfig()
		cfg.Username, cfg.Password = cluster.AppUser, cluster.AppPassword
		behindGateway := newOfficialClient(t, cfg)
		for writer := range 3 {
			defer keepCalling(t, library, fmt.Sprint("library", writer))()
			defer keepCalling(t, behindGateway, fmt.Sprint("gateway", writer))()
			time.Sleep(11 * time.Millisecond)
		}
		for range 2 {
			time.Sleep(2 * time.Second)
			leader := awaitShims(t, c)
			expectOrdinaryDrain(t, stopShims(t, leader))
			if leaderOf(t, c) == leader {
				t.Errorf("%s still leads:\n%s", leader.Name, leader.Shim().Output())
			}
			leader.Etcd().Stop(setupTimeout)
			must(t, leader.Start())
			must(t, leader.StartShim())
			awaitShims(t, c)
		}
	})
}

func TestHandoverThatCannotWorkSaysWhyAndTakesNoLonger(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		auth       bool
		toFollower func(*cluster.Member) error
		reason     string
	}{
		"no root role":   {true, func(*cluster.Member) error { return nil }, "a user with the root role"},
		"no other shim":  {false, func(m *cluster.Member) error { m.Shim().Kill(); return nil }, "no shim of another voter answers"},
		"silent shims":   {false, func(m *cluster.Member) error { return m.Shim().Freeze() }, "no shim of another voter answers"},
		"draining peers": {false, func(m *cluster.Member) error { return m.Shim().Signal(syscall.SIGTERM) }, "no other voter is healthy"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Shims: 3, Auth: test.auth, ShimFlags: []string{"--handover=always"}})
				leader := awaitShims(t, c)
				for _, follower := range followersOf(t, c) {
					must(t, test.toFollower(follower))
				}
				time.Sleep(2 * healthsvc.Beat)
				expectOrdinaryDrain(t, stopShims(t, leader))
				if log := leader.Shim().Output(); leaderOf(t, c) != leader || !strings.Contains(log, test.reason) {
					t.Errorf("want no transfer and the reason %q:\n%s", test.reason, log)
				}
			})
		})
	}
}

func TestHandoverChoosesTheVoterThatStays(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Members: 5, Shims: 5, ShimFlags: []string{"--handover=always"}})
		leader, followers := awaitShims(t, c), followersOf(t, c)
		must(t, c.SetPeerFault(followers[0], cluster.Fault{Drop: true}))
		must(t, followers[1].Shim().Freeze())
		must(t, followers[2].Shim().Signal(syscall.SIGTERM))
		time.Sleep(time.Second)
		expectOrdinaryDrain(t, stopShims(t, leader))
		if got := leaderOf(t, c); got != followers[3] {
			t.Errorf("%s leads, want %s:\n%s", got.Name, followers[3].Name, leader.Shim().Output())
		}
	})
}

// restartWithShim stops a member after its shim, as systemd does, and starts both again.
func restartWithShim(t *testing.T, m *cluster.Member) {
	stopShims(t, m)
	m.Etcd().Stop(setupTimeout)
	must(t, m.Start())
	must(t, m.StartShim())
	must(t, m.Ready(harnessContext(t, setupTimeout)))
}

// keepWriting runs writers until the test ends. Each pauses between its writes, and ignores their errors.
func keepWriting(t *testing.T, cli *clientv3.Client, writers int, pause time.Duration) {
	var writing sync.WaitGroup
	t.Cleanup(writing.Wait)
	for range writers {
		writing.Go(func() {
			for clock.Sleep(t.Context(), pause) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				cli.Put(ctx, "key", "")
				cancel()
			}
		})
	}
}

// A shim knows its member's disk latency only 6 s after a restart.
func TestHandoverAvoidsASlowDiskAfterRestarts(t *testing.T) {
	t.Parallel()
	const slow, fast = 0, 1
	for name, restarted := range map[string][]int{"none": nil, "slow": {slow}, "fast": {fast}, "both": {slow, fast}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Shims: 3, SlowDisks: true, ShimFlags: []string{"--handover=always", "--drain-time=0"}})
				leader, followers := awaitShims(t, c), followersOf(t, c)
				must(t, followers[slow].SlowDisk(50*time.Millisecond))
				keepWriting(t, newClient(t, c.ClientConfig()), 1, 40*time.Millisecond)
				time.Sleep(9 * time.Second)
				for _, i := range restarted {
					restartWithShim(t, followers[i])
				}
				time.Sleep(3 * time.Second)
				stopShims(t, leader)
				if got := leaderOf(t, c); got != followers[fast] {
					t.Errorf("%s leads, want the fast disk of %s:\n%s", got.Name, followers[fast].Name, leader.Shim().Output())
				}
			})
		})
	}
}

// A burst of writes after a rest delays the quorum checks beyond the shims' windows, which grow only slowly.
func TestHandoverWorksInABurstOfWritesOnSlowDisks(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3, SlowDisks: true, ShimFlags: []string{"--handover=always", "--drain-time=0"}})
		cli, leader := newClient(t, c.ClientConfig()), awaitShims(t, c)
		for _, m := range c.Members() {
			must(t, m.SlowDisk(100*time.Millisecond))
		}
		keepWriting(t, cli, 20, time.Millisecond)
		for _, m := range c.Members() {
			shimAwait(t, c, m, "a quorum check is late", func(s healthsvc.State) bool { return !s.Quorum })
		}
		stopShims(t, leader)
		if log := leader.Shim().Output(); !strings.Contains(log, handedOver) {
			t.Errorf("want a handover:\n%s", log)
		}
	})
}

func TestHandoverDelaysNoStopOfAllMembers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3, TLS: true, Auth: true, ShimFlags: []string{"--handover=always", asRoot}})
		awaitShims(t, c)
		defer keepCalling(t, newClient(t, c.ClientConfig()), "key")()
		time.Sleep(time.Second)
		expectOrdinaryDrain(t, stopShims(t, c.Members()...))
	})
}

// systemd restarts a crashed etcd only after its shim has exited.
func TestHandoverDelaysNoRestartAfterACrash(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3, ShimFlags: []string{"--handover=always"}})
		leader := awaitShims(t, c)
		leader.Etcd().Kill()
		if took := stopShims(t, leader); took > time.Second {
			t.Errorf("the stop took %v, want at most 1s", took)
		}
	})
}

// The simulation has no signals, so this test runs real processes.
func TestHandoverNeedsTheFlagAndTheAnnouncement(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		flags                []string
		announces, handsOver bool
	}{
		"by default":  {announces: true},
		"unannounced": {flags: []string{"--handover=announced"}},
		"announced":   {flags: []string{"--handover=announced"}, announces: true, handsOver: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := start(t, cluster.Config{Shims: 3, ShimFlags: append(test.flags, "--drain-time=0")})
			leader := awaitShims(t, c)
			if test.announces {
				must(t, leader.Shim().Signal(syscall.SIGUSR1))
				awaitShims(t, c) // The signal alone changes nothing.
			}
			stopShims(t, leader)
			if moved := leaderOf(t, c) != leader; moved != test.handsOver {
				t.Errorf("the leadership has moved: %t, want %t:\n%s", moved, test.handsOver, leader.Shim().Output())
			}
		})
	}
}

func TestHandoverInProcess(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Etcd: []string{slowLeaderEmbeddedProgram(t)}, TLS: true, Auth: true})
	defer keepCalling(t, newClient(t, c.ClientConfig()), "key")()
	time.Sleep(time.Second)
	leader := leaderOf(t, c)
	leader.Etcd().Stop(setupTimeout)
	if log := leader.Etcd().Output(); !strings.Contains(log, handedOver) {
		t.Errorf("want a handover:\n%s", log)
	}
}
