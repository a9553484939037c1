package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// The tests in this file are about a client whose calls are answered, and which therefore hardly checks the members.

func expectGet(t *testing.T, cli *clientv3.Client, within time.Duration, opts ...clientv3.OpOption) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	began := time.Now()
	if _, err := cli.Get(ctx, "k", opts...); err != nil || time.Since(began) > within {
		t.Errorf("a Get took %v (%v), want at most %v", time.Since(began), err, within)
	}
}

// callUntilChecked makes calls until just after the members have been checked for them, so the next round is 5 s away.
// It never returns in the instant of that round, after which another could not begin at once.
func callUntilChecked(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
	unused := c.Members[2]
	checks := unused.Requests("Range")
	for isChecked := false; !isChecked; time.Sleep(300 * time.Millisecond) {
		expectGet(t, cli, 0)
		synctest.Wait()
		isChecked = unused.Requests("Range") != checks
	}
}

func TestLateReadHasItsMemberChecked(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		callUntilChecked(t, c, cli)
		setLost(c, true, c.Members[0])
		expectGet(t, cli, 150*time.Millisecond)
	})
}

func TestRareRangeReadSoonLeavesALostFollower(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		callUntilChecked(t, c, cli)
		setLost(c, true, c.Members[1])
		for range 3 { // They take turns.
			expectGet(t, cli, 150*time.Millisecond, clientv3.WithPrefix())
		}
	})
}

// addedReadsPerSecond returns how many reads, mostly checks, a client with a watch stream adds to its Gets.
func addedReadsPerSecond(t *testing.T, pause time.Duration, opts ...clientv3.OpOption) (rate float64) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		if _, err := pb.NewWatchClient(cli.ActiveConnection()).Watch(t.Context()); err != nil {
			t.Fatal(err)
		}
		began, added := time.Now(), 0
		for ; time.Since(began) < time.Minute; time.Sleep(pause) {
			expectGet(t, cli, 0, opts...)
			added--
		}
		for _, m := range c.Members {
			added += m.Requests("Range")
		}
		rate = float64(added) / time.Since(began).Seconds()
	})
	return rate
}

func TestOnlyABusyClientChecksTheMemberOfItsWatchInEveryRound(t *testing.T) {
	usual := addedReadsPerSecond(t, 2*time.Second)
	if rate := addedReadsPerSecond(t, 990*time.Millisecond); rate > usual+0.2 {
		t.Errorf("a Get about every second adds %.1f reads a second, want the usual %.1f", rate, usual)
	}
	// Range reads take turns, so each connection gets one every 600 ms.
	if rate := addedReadsPerSecond(t, 200*time.Millisecond, clientv3.WithPrefix()); rate < usual+0.8 {
		t.Errorf("five range reads a second add %.1f reads a second, want one more than the usual %.1f", rate, usual)
	}
}

func TestReadyNeedsNoRoundWhileAMemberIsCheckedAnyway(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		_, checked := keepAlive(t, c, cli)
		time.Sleep(2 * time.Second)
		setLost(c, true, c.Members[checked.ID%3])
		began := time.Now()
		if err := client.Ready(t.Context(), cli); err != nil || time.Since(began) > 0 {
			t.Errorf("Ready took %v (%v)", time.Since(began), err)
		}
	})
}

func TestStallDoesNotDelayTheNextFailover(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		changeAll(c, func(m *fakemember.Member) { m.Away = 900 * time.Millisecond })
		time.AfterFunc(time.Millisecond, func() { changeAll(c, func(m *fakemember.Member) { m.Away = 0 }) })
		expectGet(t, cli, time.Second)
		time.Sleep(time.Second)
		setLost(c, true, c.Members[0])
		expectGet(t, cli, 150*time.Millisecond)
	})
}

// Such a call is never late, and the next one would go to the same member.
func TestCallThatRunsOutOfTimeHasItsMemberChecked(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		callUntilChecked(t, c, cli)
		setLost(c, true, c.Members[0])
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if _, err := cli.Get(ctx, "k"); err == nil {
			t.Fatal("a lost member has answered")
		}
		time.Sleep(150 * time.Millisecond)
		expectGet(t, cli, 0)
	})
}

func TestNewTermInAResponseMovesTheWritesToTheNewLeader(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		callUntilChecked(t, c, cli)
		c.Elect(c.Members[1])
		expectGet(t, cli, 0)
		time.Sleep(10 * time.Millisecond)
		if expectPut(t, cli, time.Second); c.Members[1].Requests("Put") != 1 {
			t.Error("the Put has not gone to the new leader")
		}
	})
}

// A member that is cut off answers them at once, so nothing is ever late.
func TestSerializableReadsLeaveAMemberThatIsCutOff(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		cutOff := c.Members[1]
		readsThere := func(during time.Duration) (reads int) {
			for began := time.Now(); time.Since(began) < during; time.Sleep(50 * time.Millisecond) {
				if resp, err := cli.Get(t.Context(), "k", clientv3.WithSerializable()); err != nil {
					t.Fatal(err)
				} else if resp.Header.MemberId == cutOff.ID {
					reads++
				}
			}
			return reads
		}
		if readsThere(3500*time.Millisecond) == 0 {
			t.Fatal("the member gets no reads")
		}
		c.Set(func() { cutOff.CutOff = true })
		if readsThere(400 * time.Millisecond); readsThere(time.Second) > 0 {
			t.Error("it still gets reads after 400 ms")
		}
	})
}

// At this distance a write has no check of its own, unless the prober has not checked the leader lately.
func TestDistantLeaderIsCheckedByTheProberWhileItGetsWrites(t *testing.T) {
	const rtt = 40 * time.Millisecond
	distant := func(c *fakemember.Cluster) { changeAll(c, func(m *fakemember.Member) { m.Away = rtt }) }
	usingChanged(t, distant, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		expectPut(t, cli, time.Second)
		for range 20 {
			time.Sleep(time.Second)
			began := time.Now()
			if expectPut(t, cli, time.Second); time.Since(began) > rtt {
				t.Fatalf("a lone Put took %v", time.Since(began))
			}
		}
		setLost(c, true, c.Members[0])
		c.Elect(c.Members[1])
		time.Sleep(time.Second)
		expectPut(t, cli, time.Second)
	})
}
