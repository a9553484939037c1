package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/picker"
)

func putWithin(t *testing.T, cli *clientv3.Client, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	_, err := cli.Put(ctx, "k", "v")
	return err
}

func changeAll(c *fakemember.Cluster, change func(*fakemember.Member)) {
	c.Set(func() {
		for _, m := range c.Members {
			change(m)
		}
	})
}

func TestEndpointChangeDuringAnElection(t *testing.T) {
	for _, between := range [][]string{{"a:2379", "b:2379", "new:2379"}, {"a:2379"}} {
		using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
			changeAll(c, func(m *fakemember.Member) { m.Deaf = true })
			time.AfterFunc(time.Second+10*time.Millisecond, func() {
				c.Elect(c.Members[1])
				cli.SetEndpoints(between...)
				cli.SetEndpoints("a:2379", "b:2379", "new:2379")
			})
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
			defer cancel()
			_, err := pb.NewLeaseClient(cli.ActiveConnection()).LeaseGrant(ctx, &pb.LeaseGrantRequest{})
			if !errors.Is(err, rpctypes.ErrTimeout) {
				t.Errorf("by way of %v: the grant at the previous leader ended with %v", between, err)
			}
		})
	}
}

func TestPolicyByNameWithoutADialer(t *testing.T) {
	r := manual.NewBuilderWithScheme("test")
	dir := t.TempDir()
	r.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: "unix:" + dir + "/a"}, {Addr: "unix:" + dir + "/b"}}})
	conn, err := grpc.NewClient("test:///", grpc.WithResolvers(r), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(fmt.Sprintf(`{"loadBalancingConfig":[{%q:{}}]}`, picker.Name)))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // The prober dials meanwhile.
	defer cancel()
	if _, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{}, grpc.WaitForReady(true)); err == nil {
		t.Error("a read succeeded without a member")
	}
	if s := picker.Snapshot(t.Context(), conn); s == nil || len(s.Members) != 2 {
		t.Errorf("the snapshot is %+v, want two members", s)
	}
}

func TestWritesWaitThroughALongElection(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		changeAll(c, func(m *fakemember.Member) { m.Lost = true })
		time.AfterFunc(9*time.Second, func() {
			c.Elect(c.Members[1])
			c.Set(func() { c.Members[1].Lost, c.Members[2].Lost = false, false })
		})
		time.Sleep(time.Second)
		err := putWithin(t, cli, 15*time.Second)
		if all, lost := c.Puts(); err != nil || all != 1 || lost > 0 {
			t.Errorf("the Put was sent %d times, %d to a lost member: %v", all, lost, err)
		}
	})
}

func TestWaitingWriteLeavesARemovedEndpoint(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		changeAll(c, func(m *fakemember.Member) { m.Lost = true })
		time.AfterFunc(3*time.Second, func() {
			cli.SetEndpoints(cli.Endpoints()[1:]...)
			c.Elect(c.Members[1])
			c.Set(func() { c.Members[1].Lost, c.Members[2].Lost = false, false })
		})
		time.Sleep(time.Second)
		if err := putWithin(t, cli, 4*time.Second); err != nil {
			t.Error(err)
		}
	})
}

func TestWritesSucceedWhileAllChecksTimeOut(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		changeAll(c, func(m *fakemember.Member) { m.Away = 1500 * time.Millisecond })
		for range 10 {
			if err := putWithin(t, cli, 4*time.Second); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestSlowLeaderFinishesItsWrite(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		c.Set(func() { c.Members[0].Lost = true })
		time.AfterFunc(4*time.Second, func() { c.Set(func() { c.Members[0].Lost = false }) })
		if err := putWithin(t, cli, 5*time.Second); err != nil {
			t.Error(err)
		}
	})
}
