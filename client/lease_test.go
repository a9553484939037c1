package client_test

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func keepaliveStreams(c *fakemember.Cluster) (n int) {
	for _, m := range c.Members {
		n += m.Requests("LeaseKeepAlive")
	}
	return n
}

// keepAlive starts to renew a lease with a TTL of 5 s, and returns the member that has the stream.
func keepAlive(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) (<-chan *clientv3.LeaseKeepAliveResponse, *fakemember.Member) {
	renewed, err := cli.KeepAlive(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	return renewed, c.Members[(<-renewed).MemberId-1]
}

// keepAliveAtLeader first writes, as a grant would. The renewals of an idle client would begin at a follower.
func keepAliveAtLeader(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) (<-chan *clientv3.LeaseKeepAliveResponse, *fakemember.Member) {
	if err := putWithin(t, cli, time.Second); err != nil {
		t.Fatal(err)
	}
	return keepAlive(t, c, cli)
}

// expectRenewals fails if the lease is lost within d.
func expectRenewals(t *testing.T, renewed <-chan *clientv3.LeaseKeepAliveResponse, d time.Duration) {
	t.Helper()
	for end := time.After(d); ; {
		select {
		case _, ok := <-renewed:
			if !ok {
				t.Fatal("the lease is lost")
			}
		case <-end:
			return
		}
	}
}

func TestKeepaliveStreamMovesOnceForALeaderChange(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		renewed, at := keepAlive(t, c, cli)
		next := c.Members[at.ID%3]
		c.Elect(next)
		expectRenewals(t, renewed, time.Minute)
		if keepaliveStreams(c) != 2 || (<-renewed).MemberId != uint64(next.ID) {
			t.Errorf("%d keepalive streams were opened, want a second one at the new leader", keepaliveStreams(c))
		}
	})
}

func TestUnansweredRenewalMovesToAnotherMember(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		renewed, at := keepAlive(t, c, cli)
		c.Set(func() { at.Deaf = true }) // It still passes its checks.
		if expectRenewals(t, renewed, time.Minute); keepaliveStreams(c) != 2 {
			t.Errorf("%d keepalive streams were opened, want two", keepaliveStreams(c))
		}
	})
}

// A stream at a follower would also move because it returns to the leader. Here only the lack of a response can move it.
func TestRenewalThatTheLeaderIgnoresMovesToAFollower(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		renewed, leader := keepAliveAtLeader(t, c, cli)
		c.Set(func() { leader.Deaf = true })
		if expectRenewals(t, renewed, time.Minute); (<-renewed).MemberId == uint64(leader.ID) {
			t.Error("the leader has answered a renewal, want a follower")
		}
	})
}

// The old stream must outlast the replacements, or no renewal would ever be answered.
func TestSlowRenewalsAreAnsweredAndCauseFewStreams(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		renewed, at := keepAliveAtLeader(t, c, cli)
		changeAll(c, func(m *fakemember.Member) { m.Deaf = true })
		time.Sleep(4 * time.Second)
		c.Set(func() { at.Deaf = false })
		if expectRenewals(t, renewed, time.Minute); keepaliveStreams(c) > 4 {
			t.Errorf("%d keepalive streams were opened, want at most four", keepaliveStreams(c))
		}
	})
}

func TestRenewalsOpenNoStreamWhileNoMemberHasAQuorum(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		renewed, at := keepAlive(t, c, cli)
		changeAll(c, func(m *fakemember.Member) { m.Lost = true })
		if time.Sleep(4 * time.Second); keepaliveStreams(c) != 1 {
			t.Errorf("%d keepalive streams were opened in the election, want one", keepaliveStreams(c))
		}
		c.Elect(c.Members[at.ID%3])
		changeAll(c, func(m *fakemember.Member) { m.Lost, m.Deaf = false, m == at }) // What it has forwarded is lost.
		expectRenewals(t, renewed, time.Minute)
	})
}
