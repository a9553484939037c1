//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// The tests in this file show that the check before a write has no side effects.

// simulateWithEachWriter runs the test for the library and for a client of the gateway. With -official, both are the
// official client, and the second has one connection to the leader.
func simulateWithEachWriter(t *testing.T, cfg cluster.Config, test func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client)) {
	t.Parallel()
	t.Run("library", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			c := start(t, cfg)
			test(t, c, func() *clientv3.Client { return newComparedClient(t, c.ClientConfig()) })
		})
	})
	t.Run("gateway", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			c := start(t, cfg)
			test(t, c, func() *clientv3.Client {
				if *useOfficial {
					direct := c.ClientConfig()
					direct.Endpoints = []string{leaderOf(t, c).Endpoint()}
					return newOfficialClient(t, direct)
				}
				return newOfficialClient(t, grpcGatewayStart(t, c).plainConfig())
			})
		})
	})
}

func setClientRTT(t *testing.T, c *cluster.Cluster, rtt time.Duration) {
	for _, m := range c.Members() {
		must(t, c.SetClientFault(m, cluster.Fault{Delay: rtt / 2}))
	}
}

func putWithTimeout(t *testing.T, cli *clientv3.Client, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	_, err := cli.Put(ctx, "key", "value")
	return err
}

// putsAreInOrder starts Puts as an event loop does, without waiting for the responses.
func putsAreInOrder(t *testing.T, cli *clientv3.Client, count int, gap time.Duration) bool {
	revisions := make([]int64, count)
	var putting sync.WaitGroup
	for i := range count {
		putting.Go(func() {
			resp, err := cli.Put(harnessContext(t, 10*time.Second), "key", fmt.Sprint(i))
			if err != nil {
				t.Errorf("Put %d: %v", i, err)
				return
			}
			revisions[i] = resp.Header.Revision
		})
		time.Sleep(gap)
	}
	putting.Wait()
	for i := 1; i < count; i++ {
		if revisions[i] < revisions[i-1] {
			return false
		}
	}
	return true
}

func TestWritesThatWaitForACheckKeepTheirOrder(t *testing.T) {
	simulateWithEachWriter(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		setClientRTT(t, c, 2*time.Millisecond)
		cli := connect()
		must(t, putWithTimeout(t, cli, setupTimeout))
		for _, burst := range []struct {
			puts int
			gap  time.Duration
		}{{2, 100 * time.Microsecond}, {1000, 100 * time.Microsecond}, {5, time.Millisecond}} {
			bursts := min(100, 1000/burst.puts)
			reordered := 0
			for range bursts {
				if time.Sleep(50 * time.Millisecond); !putsAreInOrder(t, cli, burst.puts, burst.gap) {
					reordered++
				}
			}
			if reordered > 0 {
				t.Errorf("%d Puts, %v apart: %d of %d bursts were reordered", burst.puts, burst.gap, reordered, bursts)
			}
		}
	})
}

func TestWritesThatWaitForAnElectionKeepTheirOrder(t *testing.T) {
	simulateWithEachWriter(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		cli := connect()
		must(t, putWithTimeout(t, cli, setupTimeout))
		time.Sleep(time.Second)
		must(t, c.SetPeerFault(leaderOf(t, c), cluster.Fault{Drop: true}))
		if !putsAreInOrder(t, cli, 200, 20*time.Millisecond) {
			t.Error("the Puts were reordered")
		}
	})
}

func TestCheckLeavesALoneWriteTheTimeForASlowDisk(t *testing.T) {
	simulateWithEachWriter(t, cluster.Config{SlowDisks: true}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		setClientRTT(t, c, 18*time.Millisecond)
		for _, m := range c.Members() {
			must(t, m.SlowDisk(30*time.Millisecond))
		}
		cli := connect()
		_, err := cli.Get(harnessContext(t, setupTimeout), "key")
		must(t, err)
		time.Sleep(time.Second)
		const puts = 100
		failed := 0
		for range puts {
			if time.Sleep(300 * time.Millisecond); putWithTimeout(t, cli, 60*time.Millisecond) != nil {
				failed++
			}
		}
		if failed > 0 {
			t.Errorf("%d of %d Puts have failed", failed, puts)
		}
	})
}

// A write that the old leader has accepted when it closes its connections fails with any client.
func TestWritesDoNotWaitForALeaderThatHasStopped(t *testing.T) {
	const leaders, maxFailed = 12, 2
	for _, shims := range []int{0, 3} {
		t.Run(fmt.Sprint(shims, " shims"), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Shims: shims})
				setClientRTT(t, c, 2*time.Millisecond)
				cli := newComparedClient(t, c.ClientConfig())
				var writes writeCounts
				for range leaders {
					time.Sleep(5 * time.Second)
					leader := leaderOf(t, c)
					time.AfterFunc(time.Second+rand.N(250*time.Millisecond), func() { _ = leader.Etcd().Signal(syscall.SIGTERM) }) // The end is awaited below.
					writes.putSteadily(t, cli, 1600*time.Millisecond)
					<-leader.Etcd().Done
					must(t, leader.Start())
					must(t, leader.Ready(harnessContext(t, setupTimeout)))
				}
				t.Logf("%d of %d Puts have failed, and the slowest other one took %v", writes.failed.Load(), writes.all.Load(), time.Duration(writes.slowest.Load()))
				if writes.failed.Load() > maxFailed {
					t.Errorf("want at most %d failures", maxFailed)
				}
			})
		})
	}
}

type writeCounts struct{ all, failed, slowest atomic.Int64 }

// putSteadily starts a Put with a deadline of 200 ms every 7 ms.
func (w *writeCounts) putSteadily(t *testing.T, cli *clientv3.Client, duration time.Duration) {
	var putting sync.WaitGroup
	defer putting.Wait()
	for ctx := harnessContext(t, duration); clock.Sleep(ctx, 7*time.Millisecond); {
		putting.Go(func() {
			began := time.Now()
			w.all.Add(1)
			if err := putWithTimeout(t, cli, 200*time.Millisecond); err != nil {
				t.Log(err)
				w.failed.Add(1)
			} else if took := int64(time.Since(began)); took > w.slowest.Load() {
				w.slowest.Store(took)
			}
		})
	}
}

// etcd logs an error for each request without a token whose certificate names no user.
func TestGatewayLogsInAgainForTheCheckBeforeAWrite(t *testing.T) {
	simulate(t, func(t *testing.T) {
		shortJWT := fmt.Sprint(jwtFlags(t)[0], ",ttl=", time.Minute)
		c := start(t, cluster.Config{TLS: true, Auth: true, Shims: 3, EtcdFlags: []string{shortJWT}})
		front := newGatewayTLS(t)
		g := grpcGatewayStart(t, c, append(front.mutualFlags, "--lend-certificate")...)
		front.certified.ServerName = "127.0.0.1"
		conn := rawDial(t, g.address, front.certified)
		time.Sleep(70 * time.Second)
		ctx, _ := logIn(t, conn, cluster.AppUser, cluster.AppPassword)

		const puts, pause, maxLines = 600, 50 * time.Millisecond, 30
		var putting sync.WaitGroup
		defer putting.Wait()
		putting.Go(func() {
			for i := range puts {
				time.Sleep(pause)
				if err := rawPut(ctx, conn, "key"); err != nil {
					t.Errorf("Put %d: %v", i, err)
					return
				}
			}
		})
		lines := shimLogRate(c, "\n", puts*pause) * (puts * pause).Seconds()
		t.Logf("etcd has logged %.0f lines", lines)
		if lines > maxLines {
			t.Errorf("want at most %d", maxLines)
		}
	})
}

func TestNewClientSendsNoWriteToALeaderThatWasJustCutOff(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Auth: true, Shims: 3})
		setClientRTT(t, c, 2*time.Millisecond)
		const cuts, clientsPerCut = 5, 60
		for range cuts {
			time.Sleep(3 * time.Second)
			leader := leaderOf(t, c)
			putsAtLeader := func() float64 {
				puts, err := leader.Metric(t.Context(), "grpc_server_started_total", `grpc_method="Put"`)
				must(t, err)
				return puts
			}
			before := putsAtLeader()
			must(t, c.SetPeerFault(leader, cluster.Fault{Drop: true}))
			var running sync.WaitGroup
			for range clientsPerCut {
				running.Go(func() { getAndPutOnce(t, c) })
				time.Sleep(1200 * time.Millisecond / clientsPerCut)
			}
			running.Wait()
			if puts := putsAtLeader() - before; puts > 0 {
				t.Errorf("the member without a quorum got %.0f of %d Puts", puts, clientsPerCut)
			}
			must(t, c.SetPeerFault(leader, cluster.Fault{}))
		}
	})
}

// getAndPutOnce is a program with a prober of its own.
func getAndPutOnce(t *testing.T, c *cluster.Cluster) {
	cfg := c.ClientConfig()
	cfg.DialTimeout = setupTimeout
	cli, err := client.New(cfg, client.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Errorf("New: %v", err)
		return
	}
	defer cli.Close()
	if _, err := cli.Get(harnessContext(t, 10*time.Second), "key"); err != nil {
		t.Errorf("Get: %v", err)
	}
	if err := putWithTimeout(t, cli, 10*time.Second); err != nil {
		t.Errorf("Put: %v", err)
	}
}

// The pause is longer than the latency of a write, so the write waits for a check. But it is shorter than that latency times
// the number of members, all of which are checked while the next leader is elected.
func TestWriteThatWaitsForItsCheckAvoidsThePartitionedLeader(t *testing.T) {
	simulateWithEachWriter(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		const rtt, pause = 16 * time.Millisecond, 40 * time.Millisecond
		cli := connect()
		for range 3 {
			setClientRTT(t, c, rtt)
			time.Sleep(10 * time.Second)
			leader := leaderOf(t, c)
			must(t, putWithTimeout(t, cli, time.Second))
			heal := injectFault(t, fault.Cut, c, leader)
			time.Sleep(pause)
			if err := putWithTimeout(t, cli, 20*time.Second); err != nil {
				t.Errorf("the write has failed: %v", err)
			}
			heal()
		}
	})
}
