package simulation

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, n *Network, cfg cluster.Config) *cluster.Cluster {
	t.Helper()
	cfg.Network, cfg.Dir = n, t.TempDir()
	c, err := cluster.Start(t.Context(), cfg)
	check(t, err)
	t.Cleanup(func() { check(t, c.Close()) })
	return c
}

func get(t *testing.T, cli *clientv3.Client) error {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_, err := cli.Get(ctx, "key")
	return err
}

func TestOnlyOurClientLeavesAPartitionedMemberBehindOneEndpoint(t *testing.T) {
	for _, topology := range []cluster.Topology{cluster.DNS, cluster.Balancer} {
		Run(t, func(t *testing.T, n *Network) {
			c := start(t, n, cluster.Config{Topology: topology, TLS: true, Auth: true, Shims: 3})
			followers, err := c.Followers(t.Context())
			check(t, err)
			check(t, c.SetTargets(followers[0]))
			official, err := clientv3.New(c.ClientConfig())
			check(t, err)
			defer official.Close()
			check(t, c.SetTargets(c.Members()...))
			ours, err := client.New(c.ClientConfig())
			check(t, err)
			defer ours.Close()
			time.Sleep(3 * time.Second)

			check(t, c.SetPeerFault(followers[0], cluster.Fault{Drop: true}))
			for range 6 {
				check(t, get(t, ours))
			}
			if get(t, official) == nil {
				t.Errorf("topology %s: the official client has read through a partitioned member", topology)
			}
		})
	}
}

func TestATokenExpiresAfterFiveIdleMinutes(t *testing.T) {
	Run(t, func(t *testing.T, n *Network) {
		c := start(t, n, cluster.Config{Members: 1, Auth: true})
		cli, err := clientv3.New(c.ClientConfig())
		check(t, err)
		defer cli.Close()
		logins := func() float64 {
			count, err := c.Members()[0].Metric(t.Context(), "grpc_server_started_total", `grpc_method="Authenticate"`)
			check(t, err)
			return count
		}
		time.Sleep(4 * time.Minute)
		before := logins()
		check(t, get(t, cli))
		if after := logins(); after != before {
			t.Errorf("%v logins after four idle minutes, want none", after-before)
		}
		time.Sleep(6 * time.Minute)
		check(t, get(t, cli))
		if after := logins(); after != before+1 {
			t.Errorf("%v logins after six idle minutes, want one", after-before)
		}
	})
}

func TestAKilledGatewayCanBeStartedAgain(t *testing.T) {
	Run(t, func(t *testing.T, n *Network) {
		c := start(t, n, cluster.Config{Members: 1})
		for _, mode := range []string{"--grpc=true", "--grpc=false"} {
			gateway, address, err := cluster.Gateway(t.Context(), n, "app", "shim", c.Endpoints(), filepath.Join(t.TempDir(), "log"), mode)
			check(t, err)
			cfg := c.ClientConfig()
			cfg.Endpoints = []string{address}
			cli, err := clientv3.New(cfg)
			check(t, err)
			defer cli.Close()
			check(t, get(t, cli))
			gateway.Kill()
			if get(t, cli) == nil {
				t.Errorf("%s: a call has passed a killed gateway", mode)
			}
		}
	})
}

func TestALeakIsReportedWithItsStack(t *testing.T) {
	leaked := RunLeaking(t, func(*testing.T, *Network) { go waitForEver() })
	if !strings.Contains(leaked, "waitForEver") {
		t.Errorf("the report does not name the function: %q", leaked)
	}
}

func waitForEver() { select {} }

func TestWorkInABubbleIsToldFromAStandstill(t *testing.T) {
	if isWorking() {
		t.Error("a goroutine outside any bubble counts as work")
	}
	Run(t, func(t *testing.T, _ *Network) {
		if !isWorking() {
			t.Error("a running goroutine of the bubble does not count as work")
		}
	})
}

func TestAMemberJoinsByASnapshotWithPasswords(t *testing.T) {
	Run(t, func(t *testing.T, n *Network) {
		c := start(t, n, cluster.Config{Members: 1, Auth: true})
		for range 200 {
			_, err := c.Members()[0].Client().Put(t.Context(), "key", "value")
			check(t, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		m, err := c.Add(ctx, true)
		check(t, err)
		check(t, c.Promote(ctx, m))
		check(t, get(t, m.Client()))
		if timeline := Lines(n.Timeline()); !strings.Contains(timeline, "catches up by snapshot: m2") {
			t.Error("the member has not joined by a snapshot")
		}
	})
}

func TestAFrozenFollowerMissesNoHeartbeat(t *testing.T) {
	Run(t, func(t *testing.T, n *Network) {
		c := start(t, n, cluster.Config{EtcdFlags: []string{"--pre-vote=false"}})
		followers, err := c.Followers(t.Context())
		check(t, err)
		term := func() uint64 {
			resp, err := followers[0].Client().Get(t.Context(), "key")
			check(t, err)
			return resp.Header.RaftTerm
		}
		before := term()
		check(t, followers[0].Etcd().Freeze())
		if get(t, followers[0].Client()) == nil {
			t.Error("the frozen member has answered")
		}
		time.Sleep(time.Second)
		check(t, followers[0].Etcd().Thaw())
		time.Sleep(3 * time.Second)
		if after := term(); after != before {
			t.Errorf("the term rose from %d to %d, so the clock of raft went on", before, after)
		}
	})
}
