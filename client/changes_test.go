package client_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func stateOf(s client.Status, endpoint string) client.State {
	return s.Members[slices.IndexFunc(s.Members, func(m client.Member) bool { return m.Endpoint == endpoint })].State
}

// awaitStatus fails unless a status that matches arrives in time.
func awaitStatus(t *testing.T, changes <-chan client.Status, limit time.Duration, what string, matches func(client.Status) bool) {
	t.Helper()
	for timeout := time.After(limit); ; {
		select {
		case s := <-changes:
			if matches(s) {
				return
			}
		case <-timeout:
			t.Fatalf("no status within %v in which %s", limit, what)
		}
	}
}

func TestChangesTellOfMembersLeaderAndWarnings(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		a, b := c.Members[0], c.Members[1]
		changes := client.Changes(t.Context(), cli)
		awaitStatus(t, changes, time.Second, "a leads", func(s client.Status) bool { return s.Leader == a.ID })
		select {
		case s := <-changes:
			t.Errorf("got %v, although nothing has changed", s)
		case <-time.After(31 * time.Minute):
		}
		c.Elect(b)
		awaitStatus(t, changes, time.Second, "b leads", func(s client.Status) bool { return s.Leader == b.ID })
		c.Set(func() { a.Lost = true })
		awaitStatus(t, changes, 2*time.Second, "a is unhealthy", func(s client.Status) bool { return stateOf(s, a.Address) == client.Unhealthy })
		setAllLost(c, true)
		awaitStatus(t, changes, 10*time.Second, "there is a warning and no leader", func(s client.Status) bool { return len(s.Warnings) == 1 && s.Leader == 0 })
	})
}

func TestSlowReceiverGetsTheLatestStatusAndBlocksNothing(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		unread, read := client.Changes(t.Context(), cli), client.Changes(t.Context(), cli)
		for _, leader := range []*fakemember.Member{c.Members[1], c.Members[0], c.Members[2]} {
			c.Elect(leader)
			awaitStatus(t, read, time.Second, "the new leader leads", func(s client.Status) bool { return s.Leader == leader.ID })
		}
		time.Sleep(time.Second)
		if s := <-unread; s.Leader != c.Members[2].ID {
			t.Errorf("got the leader %d, want the latest", s.Leader)
		}
	})
}

func TestChangesEndWithTheirContextOrTheirClient(t *testing.T) {
	using(t, func(t *testing.T, _ *fakemember.Cluster, cli *clientv3.Client) {
		ctx, cancel := context.WithCancel(t.Context())
		ofContext, ofClient := client.Changes(ctx, cli), client.Changes(t.Context(), cli)
		cancel()
		time.Sleep(time.Millisecond)
		if s, open := <-ofContext; open {
			t.Errorf("got %v after the end of the context", s)
		}
		cli.Close()
		time.Sleep(200 * time.Millisecond)
		for _, changes := range []<-chan client.Status{ofClient, client.Changes(t.Context(), cli)} {
			if s, open := <-changes; open {
				t.Errorf("got %v from a closed client", s)
			}
		}
	})
}

func TestChangesOfAnOfficialClientAskItOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(threeMembers...)
		defer c.Close()
		var calls atomic.Int32
		cli, err := clientv3.New(clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(c.Dial), countCalls(&calls)}})
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		status := <-client.Changes(t.Context(), cli)
		if time.Sleep(time.Minute); len(status.Members) > 0 || calls.Load() > 1 {
			t.Errorf("got %v after %d calls, want no members and one call at most", status, calls.Load())
		}
	})
}

func TestQuestionsOutlastTheContextOfTheConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(threeMembers...)
		defer c.Close()
		dialing, cancel := context.WithCancel(t.Context())
		defer cancel()
		cli, err := client.New(clientv3.Config{Context: dialing, Endpoints: threeMembers, Logger: zap.NewNop()}, client.WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		cancel()
		if status, err := <-client.Changes(t.Context(), cli), client.Ready(t.Context(), cli); len(status.Members) != 3 || err != nil {
			t.Errorf("got %v and %v, want three members and no error", status, err)
		}
	})
}

func TestReceiverMayModifyItsStatus(t *testing.T) {
	using(t, func(t *testing.T, _ *fakemember.Cluster, cli *clientv3.Client) {
		const modified = "modified"
		(<-client.Changes(t.Context(), cli)).Members[0].Endpoint = modified
		if got := client.Health(cli)[0]; got.Endpoint == modified {
			t.Errorf("the client reports %+v", got)
		}
	})
}
