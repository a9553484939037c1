package client_test

import (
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
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		time.Sleep(25 * time.Second)
		c.Elect(c.Members[1])
		c.Set(func() { c.Members[0].Lost = true })
		time.Sleep(2 * time.Second)
		if err := putWithin(t, cli, 300*time.Millisecond); err != nil || c.Members[0].Requests("Put") > 0 {
			t.Errorf("the lost leader got %d Puts: %v", c.Members[0].Requests("Put"), err)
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
