//go:build acceptance

package acceptance

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// These tests check the harness itself: a fault or setting without effect would let other tests pass.

func TestHarnessEnforcesTLSAndAuth(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{TLS: true, Auth: true, Shims: 1})
	ctx := harnessContext(t, setupTimeout)
	app := newClient(t, c.ClientConfig())
	_, err := app.Put(ctx, "key", "value")
	must(t, err)
	if _, err := app.UserList(ctx); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("the application user lists users: %v", err)
	}
	anonymous := c.ClientConfig()
	anonymous.Username, anonymous.Password = "", ""
	if _, err := newOfficialClient(t, anonymous).Get(ctx, "key"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("Get without a password: %v", err)
	}
	noCert := c.ClientConfig()
	noCert.TLS, noCert.DialTimeout = noCert.TLS.Clone(), time.Second
	noCert.TLS.Certificates = nil
	if cli, err := clientv3.New(noCert); err == nil {
		cli.Close()
		t.Error("a client without a certificate logged in")
	}

	follower := followersOf(t, c)[0]
	follower.Etcd().Kill()
	must(t, follower.Start())
	must(t, follower.Ready(ctx))
	learner, err := c.Add(ctx, true)
	must(t, err)
	if got, err := learner.Metric(ctx, "etcd_server_is_learner"); err != nil || got != 1 {
		t.Errorf("etcd_server_is_learner = %v, %v; want 1", got, err)
	}
}

func TestHarnessSharedEndpointFollowsTargets(t *testing.T) {
	t.Parallel()
	for _, topology := range []cluster.Topology{cluster.DNS, cluster.OnlyBalancer} {
		t.Run(string(topology), func(t *testing.T) {
			c := start(t, cluster.Config{Topology: topology, TLS: true})
			for _, m := range c.Members() {
				must(t, c.SetTargets(m))
				resp, err := newOfficialClient(t, c.ClientConfig()).Get(harnessContext(t, setupTimeout), "key")
				must(t, err)
				if resp.Header.MemberId != m.ID() {
					t.Errorf("member %x answered, want %x", resp.Header.MemberId, m.ID())
				}
			}
		})
	}
}

// Only lower bounds are checked, which hold on a busy machine too.
func TestHarnessGreyFaultsSlowWrites(t *testing.T) {
	t.Parallel()
	t.Run("relays", func(t *testing.T) { harnessGreyFaults(t, nil) })
	t.Run("hosts", func(t *testing.T) { harnessGreyFaults(t, hostsNetwork(t)) })
}

func harnessGreyFaults(t *testing.T, n cluster.Network) {
	c := start(t, cluster.Config{Network: n, SlowDisks: true})
	ctx := harnessContext(t, setupTimeout)
	follower := followersOf(t, c)[0]
	put := func(fault string, count, size int, atLeast time.Duration) {
		began := time.Now()
		for i := 0; i < count && time.Since(began) < atLeast; i++ {
			_, err := follower.Client().Put(ctx, "key", strings.Repeat("x", size))
			must(t, err)
		}
		if took := time.Since(began); took < atLeast {
			t.Errorf("%s: %d writes took %v, want at least %v", fault, count, took, atLeast)
		}
	}
	must(t, follower.SlowDisk(300*time.Millisecond))
	put("slow disk", 2, 1, 300*time.Millisecond)
	must(t, follower.SlowDisk(0))
	must(t, c.SetPeerFault(follower, cluster.Fault{BitsPerSecond: 2_000_000}))
	put("limited bandwidth", 1, 100_000, 400*time.Millisecond)
	must(t, c.SetPeerFault(follower, cluster.Fault{Loss: 0.1}))
	put("packet loss", 100, 1, 400*time.Millisecond)
	must(t, c.SetPeerFault(follower, cluster.Fault{}))
}
