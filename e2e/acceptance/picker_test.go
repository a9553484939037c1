//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/picker"
)

// pickerClient returns a client that has found all members healthy.
func pickerClient(t *testing.T, c *cluster.Cluster) *clientv3.Client {
	cli := newClient(t, c.ClientConfig())
	eventually(t, setupTimeout, "all members are healthy and one leads", func() bool {
		health := client.Health(cli)
		return slices.ContainsFunc(health, func(m client.Member) bool { return m.Leads }) &&
			!slices.ContainsFunc(health, func(m client.Member) bool { return m.State != "healthy" })
	})
	return cli
}

// pickerAllSucceed starts n calls at the given interval, and returns how long the slowest took.
func pickerAllSucceed(t *testing.T, n int, interval time.Duration, call func() error) time.Duration {
	t.Helper()
	errs, took := make([]error, n), make([]time.Duration, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			began := time.Now()
			errs[i] = call()
			took[i] = time.Since(began)
		})
		time.Sleep(interval)
	}
	calls.Wait()
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	t.Logf("%d of %d calls failed; the slowest took %v", len(errs), n, slices.Max(took))
	if len(errs) > 0 {
		t.Errorf("the first failure: %v", errs[0])
	}
	return slices.Max(took)
}

func pickerPut(t *testing.T, cli *clientv3.Client) func() error {
	return func() error {
		_, err := cli.Put(harnessContext(t, 15*time.Second), "key", "value")
		return err
	}
}

// pickerMetric returns one value per member.
func pickerMetric(t *testing.T, c *cluster.Cluster, name string, labels ...string) (values []int) {
	for _, m := range c.Members() {
		value, err := m.Metric(t.Context(), name, labels...)
		must(t, err)
		values = append(values, int(value))
	}
	return values
}

// pickerCount returns a function that tells how many calls each member has received since.
func pickerCount(t *testing.T, c *cluster.Cluster, method string) func() []int {
	label := fmt.Sprintf("grpc_method=%q", method)
	before := pickerMetric(t, c, "grpc_server_started_total", label)
	return func() []int {
		counts := pickerMetric(t, c, "grpc_server_started_total", label)
		for i := range counts {
			counts[i] -= before[i]
		}
		t.Logf("%s calls by member: %v", method, counts)
		return counts
	}
}

func pickerFill(t *testing.T, c *cluster.Cluster, megabytes int) {
	for i := range megabytes {
		_, err := c.Members()[0].Client().Put(t.Context(), fmt.Sprint("large/", i), strings.Repeat("x", 1_000_000))
		must(t, err)
	}
}

func TestPickerSlowLeaderFailsNoWrite(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3, SlowDisks: true})
		cli := pickerClient(t, c)
		must(t, leaderOf(t, c).SlowDisk(300*time.Millisecond))
		pickerAllSucceed(t, 320, 25*time.Millisecond, pickerPut(t, cli))
	})
}

var pickerTransfers = map[string]func(context.Context, *clientv3.Client) error{
	"Get": func(ctx context.Context, cli *clientv3.Client) error {
		_, err := cli.Get(ctx, "large/", clientv3.WithPrefix())
		return err
	},
	"Put": func(ctx context.Context, cli *clientv3.Client) error {
		_, err := cli.Put(ctx, "key", strings.Repeat("x", 1_400_000))
		return err
	},
	"Snapshot": func(ctx context.Context, cli *clientv3.Client) error {
		resp, err := cli.SnapshotWithVersion(ctx)
		if err != nil {
			return err
		}
		defer resp.Snapshot.Close()
		_, err = io.Copy(io.Discard, resp.Snapshot)
		return err
	},
}

// pickerLink is one direction of a 2 Mbit/s link with a single deep queue, in which checks wait
// behind a transfer. The cluster's bandwidth fault has too short a queue for that.
type pickerLink struct {
	mu        sync.Mutex
	busyUntil time.Time
}

func (l *pickerLink) carry(from, to net.Conn) {
	const perByte, segmentSize, queueLength = 4 * time.Microsecond, 4 << 10, 80 // The queue holds 1.3 s.
	type segment struct {
		data []byte
		due  time.Time
	}
	queue := make(chan segment, queueLength)
	defer close(queue)
	go func() {
		defer to.Close()
		for s := range queue {
			time.Sleep(time.Until(s.due))
			if _, err := to.Write(s.data); err != nil {
				from.Close()
			}
		}
	}()
	for {
		data := make([]byte, segmentSize)
		n, err := from.Read(data)
		if err != nil {
			return
		}
		l.mu.Lock()
		due := time.Now().Add(max(0, time.Until(l.busyUntil)) + time.Duration(n)*perByte)
		l.busyUntil = due
		l.mu.Unlock()
		queue <- segment{data[:n], due}
	}
}

// pickerSlowEndpoint returns an endpoint that reaches the member over a pickerLink.
func pickerSlowEndpoint(t *testing.T, c *cluster.Cluster, m *cluster.Member, port cluster.Port) string {
	var up, down pickerLink
	return relayedEndpoint(t, c, m, port, func(near, far net.Conn) {
		go up.carry(near, far)
		down.carry(far, near)
	})
}

// relayedEndpoint returns an endpoint of the member. For each client, relay gets its connection and one to the member.
func relayedEndpoint(t *testing.T, c *cluster.Cluster, m *cluster.Member, port cluster.Port, relay func(near, far net.Conn)) string {
	front, err := c.Network().Listen(cluster.ClientHost, port)
	must(t, err)
	listener, err := listenTCP(front)
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	address := strings.TrimPrefix(m.Endpoint(), "http://")
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := dialTCP(t.Context(), address)
			if err != nil {
				near.Close()
				continue
			}
			go relay(near, far)
		}
	}()
	return listener.Addr().String()
}

func TestPickerLargeTransfersCompleteOnASlowLink(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		pickerFill(t, c, 2)
		var transfers sync.WaitGroup
		defer transfers.Wait()
		port := cluster.GatewayPort
		for name, transfer := range pickerTransfers {
			cfg, shims := c.ClientConfig(), map[string]string{}
			cfg.Endpoints = nil
			for _, m := range c.Members() {
				port++
				endpoint := pickerSlowEndpoint(t, c, m, port)
				cfg.Endpoints, shims[endpoint] = append(cfg.Endpoints, endpoint), m.ShimAddress()
			}
			cli := newClient(t, cfg, client.WithShims(shims))
			transfers.Go(func() {
				time.Sleep(time.Second) // The prober learns the RTT of the idle links.
				began := time.Now()
				if err := transfer(harnessContext(t, 30*time.Second), cli); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				// The link takes 8 s for 2 MB. A transfer that starts again at another member takes over 11 s.
				if t.Logf("%s took %v", name, time.Since(began)); time.Since(began) > 8500*time.Millisecond {
					t.Errorf("%s took too long", name)
				}
			})
		}
	})
}

func TestPickerLeaderTransferCostsNoLease(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const clients = 100
		c := start(t, cluster.Config{Shims: 3, Auth: true})
		var lost atomic.Int32
		for range clients {
			cli := newClient(t, c.ClientConfig())
			lease, err := cli.Grant(t.Context(), 5)
			must(t, err)
			renewals, err := cli.KeepAlive(t.Context(), lease.ID)
			must(t, err)
			<-renewals
			go func() {
				for range renewals {
				}
				lost.Add(1)
			}()
		}
		logins := pickerCount(t, c, "Authenticate")
		must(t, c.Transfer(t.Context(), followersOf(t, c)[0]))
		time.Sleep(8 * time.Second)
		if counts := logins(); lost.Load() > 0 || slices.Max(counts) > clients/5 {
			t.Errorf("%d of %d leases are lost after %v logins", lost.Load(), clients, counts)
		}
	})
}

func TestPickerTerminatedShimsStallNoWrite(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3})
		cli := pickerClient(t, c)
		for _, m := range c.Members() {
			must(t, m.Shim().Signal(syscall.SIGTERM))
		}
		if slowest := pickerAllSucceed(t, 100, 40*time.Millisecond, pickerPut(t, cli)); slowest > 900*time.Millisecond {
			t.Errorf("a Put took %v", slowest)
		}
	})
}

func TestPickerRoutesByRequest(t *testing.T) {
	t.Parallel()
	t.Run("range reads spread", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			c := start(t, cluster.Config{})
			pickerFill(t, c, 5)
			cli := pickerClient(t, c)
			var mu sync.Mutex
			served := map[uint64]int{}
			pickerAllSucceed(t, 30, 0, func() error {
				resp, err := cli.Get(harnessContext(t, setupTimeout), "large/", clientv3.WithPrefix())
				if err == nil {
					mu.Lock()
					defer mu.Unlock()
					served[resp.Header.MemberId]++
				}
				return err
			})
			t.Logf("lists by member: %v", served)
			for id, n := range served {
				if n > 20 {
					t.Errorf("member %x served %d of 30 lists", id, n)
				}
			}
		})
	})
	t.Run("locks are taken and released at the leader", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			c := start(t, cluster.Config{})
			cli := pickerClient(t, c)
			lease, err := cli.Grant(t.Context(), 60)
			must(t, err)
			locks := v3lockpb.NewLockClient(cli.ActiveConnection())
			leader := leaderOf(t, c).ID()
			for range 20 {
				lock, err := locks.Lock(t.Context(), &v3lockpb.LockRequest{Name: []byte("lock"), Lease: int64(lease.ID)})
				must(t, err)
				unlock, err := locks.Unlock(t.Context(), &v3lockpb.UnlockRequest{Key: lock.Key})
				must(t, err)
				if lock.Header.MemberId != leader || unlock.Header.MemberId != leader {
					t.Errorf("a lock was taken at %x and released at %x, want the leader %x", lock.Header.MemberId, unlock.Header.MemberId, leader)
				}
			}
		})
	})
	t.Run("a serializable Txn needs no quorum", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			c := start(t, cluster.Config{})
			cli := pickerClient(t, c)
			for _, m := range c.Members() {
				must(t, c.SetPeerFault(m, cluster.Fault{Drop: true}))
			}
			pickerAllSucceed(t, 10, 150*time.Millisecond, func() error {
				_, err := cli.Txn(harnessContext(t, time.Second)).Then(clientv3.OpGet("key", clientv3.WithSerializable())).Commit()
				return err
			})
		})
	})
}

func TestPickerLoginsSpreadAndOutlastAnElection(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3, Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
		cli := pickerClient(t, c)
		logins := pickerCount(t, c, "Authenticate")
		for range 30 {
			_, err := cli.Authenticate(t.Context(), cluster.AppUser, cluster.AppPassword)
			must(t, err)
		}
		if counts := logins(); slices.Max(counts) > 20 {
			t.Errorf("logins by member: %v", counts)
		}
		cli.Close() // The new clients must not share what its prober knows.
		must(t, c.SetPeerFault(leaderOf(t, c), cluster.Fault{Drop: true}))
		pickerAllSucceed(t, 40, 50*time.Millisecond, func() error {
			cfg := c.ClientConfig()
			cfg.DialTimeout = 15 * time.Second
			cli, err := client.New(cfg)
			if err == nil {
				cli.Close()
			}
			return err
		})
	})
}

func TestPickerWritesWaitForALongElection(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3, ElectionTimeout: 5 * time.Second})
		cli := pickerClient(t, c)
		must(t, c.SetPeerFault(leaderOf(t, c), cluster.Fault{Drop: true}))
		// Writes that are sent before the loss is detected cannot be saved.
		eventually(t, time.Second, "the loss is detected", func() bool { return !picker.Snapshot(t.Context(), cli.ActiveConnection()).Lost.IsZero() })
		pickerAllSucceed(t, 160, 25*time.Millisecond, pickerPut(t, cli))
	})
}

func TestPickerCorruptMemberGetsNoReads(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3})
		cli := pickerClient(t, c)
		corrupt := followersOf(t, c)[0]
		_, err := pb.NewMaintenanceClient(corrupt.Client().ActiveConnection()).Alarm(t.Context(),
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT, MemberID: corrupt.ID()})
		must(t, err)
		eventually(t, 15*time.Second, "the corrupt member is excluded", func() bool {
			return slices.ContainsFunc(client.Health(cli), func(m client.Member) bool { return m.State == "excluded" })
		})
		for range 200 {
			resp, err := cli.Get(t.Context(), "key", clientv3.WithSerializable())
			must(t, err)
			if resp.Header.MemberId == corrupt.ID() {
				t.Fatal("the corrupt member answered a read")
			}
		}
	})
}

func TestPickerWatchesSpreadAfterARollingRestart(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := start(t, cluster.Config{Shims: 3})
	var watches []clientv3.WatchChan
	for range 30 {
		watches = append(watches, newClient(t, c.ClientConfig()).Watch(harnessContext(t, 3*time.Minute), "key"))
	}
	for _, m := range c.Members() {
		m.Etcd().Stop(2 * time.Second)
		must(t, m.Start())
		must(t, m.Ready(harnessContext(t, setupTimeout)))
		time.Sleep(3 * time.Second)
	}
	const metric = "etcd_debugging_mvcc_watcher_total"
	t.Logf("watches by member after the restart: %v", pickerMetric(t, c, metric))
	// Uniform placement fails this in one run of 4,000.
	eventually(t, 50*time.Second, "the watches have spread", func() bool { return slices.Min(pickerMetric(t, c, metric)) >= 2 })
	must(t, pickerPut(t, c.Members()[0].Client())())
	for _, watch := range watches {
		if resp := <-watch; len(resp.Events) != 1 {
			t.Errorf("a watch delivered %d events: %v", len(resp.Events), resp.Err())
		}
	}
}
