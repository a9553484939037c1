package client_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// ownCalls returns how many calls a second the client makes by itself, over a minute.
func ownCalls(c *fakemember.Cluster) float64 {
	count := func() (n int) {
		for _, m := range c.Members {
			n += m.Requests("Range") + m.Requests("Status") + m.Requests("MemberList") + m.Requests("Check")
		}
		return n
	}
	before := count()
	time.Sleep(time.Minute)
	return float64(count()-before) / time.Minute.Seconds()
}

func TestChecksFollowUse(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		if calls := ownCalls(c); calls > 0.5 {
			t.Errorf("an idle client makes %.2f calls a second", calls)
		}
		keepAlive(t, c, cli)
		if calls := ownCalls(c); calls < 2 || calls > 3 {
			t.Errorf("a client with one stream makes %.2f calls a second", calls)
		}
	})
}

func TestFirstWriteAfterARestAvoidsALeaderThatWasLostMeanwhile(t *testing.T) {
	for _, away := range []time.Duration{0, 110 * time.Millisecond, 250 * time.Millisecond} {
		distant := func(c *fakemember.Cluster) {
			for _, m := range c.Members {
				m.Away = away
			}
		}
		usingChanged(t, distant, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
			time.Sleep(25 * time.Second)
			c.Elect(c.Members[1])
			c.Set(func() { c.Members[0].Lost = true })
			time.Sleep(2 * time.Second)
			if err := putWithin(t, cli, 300*time.Millisecond+4*away); err != nil || c.Members[0].Requests("Put") > 0 {
				t.Errorf("at %v, the lost leader got %d Puts: %v", away, c.Members[0].Requests("Put"), err)
			}
		})
	}
}

// The shims of unused members are found at random times, so that of the leader can be the only one.
func TestFirstWriteAvoidsALeaderThatWasLostBeforeItsShimWasFound(t *testing.T) {
	for range 30 {
		synctest.Test(t, func(t *testing.T) {
			c := fakemember.New(threeMembers...)
			defer c.Close()
			c.AddShims()
			cli, err := client.New(clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop()}, client.WithDialer(c.Dial))
			if err != nil {
				t.Fatal(err)
			}
			defer cli.Close()
			time.Sleep(700 * time.Millisecond)
			c.Set(func() { c.Members[0].Lost = true })
			time.Sleep(time.Second)
			c.Elect(c.Members[1])
			time.Sleep(300 * time.Millisecond)
			if err := putWithin(t, cli, time.Second); err != nil {
				t.Error(err)
			}
		})
	}
}

// keepAliveAtAFollower opens a stream, and returns another member that it has made the leader.
func keepAliveAtAFollower(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) (leader *fakemember.Member) {
	_, serving := keepAlive(t, c, cli)
	leader = c.Members[(slices.Index(c.Members, serving)+1)%len(c.Members)]
	c.Elect(leader)
	return leader
}

// The other members go on naming that leader, so only its own check can tell.
func TestFirstWriteAfterARestAvoidsALeaderThatOnlyThisClientHasLost(t *testing.T) {
	for _, withStream := range []bool{false, true} {
		using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
			leader := c.Members[0]
			if withStream {
				leader = keepAliveAtAFollower(t, c, cli)
			}
			time.Sleep(25 * time.Second)
			c.Set(func() { leader.Lost, leader.Unreachable = true, true })
			time.Sleep(2 * time.Second)
			if err := putWithin(t, cli, 2*time.Second); err != nil {
				t.Errorf("with a stream at a follower: %t: %v", withStream, err)
			}
		})
	}
}

func TestWriteAfterARestWaitsForNoRound(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		keepAliveAtAFollower(t, c, cli)
		for range 50 {
			time.Sleep(10*time.Second + 10*time.Millisecond)
			if err := putWithin(t, cli, time.Millisecond); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestClientThatLivesForOneCallIsCheapAndWaitsForNoHostThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(threeMembers...)
		defer c.Close()
		c.Token, c.Members[2].Unreachable = "token", true
		began := time.Now()
		cli, err := client.New(clientv3.Config{Endpoints: threeMembers, Username: "app", Password: "secret", Logger: zap.NewNop()}, client.WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		err = putWithin(t, cli, time.Second)
		took := time.Since(began)
		cli.Close()
		if time.Sleep(time.Minute); err != nil || took > 10*time.Millisecond || c.Dials("") > 6 {
			t.Errorf("it took %v and %d connections (%v)", took, c.Dials(""), err)
		}
	})
}
