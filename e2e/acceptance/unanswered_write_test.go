//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// These tests are about writes that have reached a member just as it is lost. It can still apply them when it is back.

const (
	// etcdRequestTimeout is the default, which is 5 s and two election timeouts.
	etcdRequestTimeout = 7 * time.Second
	// shortLoss outlasts a failover, but neither etcdRequestTimeout nor advisedDeadline.
	shortLoss       = 4 * time.Second
	advisedDeadline = 5 * time.Second
)

// loseLeaderUnnoticed injects a fault just after each client has had a response, so that its next write skips the check.
func loseLeaderUnnoticed(t *testing.T, c *cluster.Cluster, kind fault.Kind, clients ...*clientv3.Client) (heal func()) {
	time.Sleep(8 * time.Second) // The clients find the leader, and readmit the member of an earlier fault.
	leader := leaderOf(t, c)
	var writing sync.WaitGroup
	for _, cli := range clients {
		writing.Go(func() { must(t, errorOf(cli.Put(t.Context(), "before", ""))) })
	}
	writing.Wait()
	return injectFault(t, kind, c, leader)
}

// changingCalls returns a call of each service that changes something. Their stubs repeat nothing.
func changingCalls(ctx context.Context, conn *grpc.ClientConn) map[string]func() error {
	kv, leases, key := pb.NewKVClient(conn), pb.NewLeaseClient(conn), []byte("key")
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}
	return map[string]func() error{
		"Put":     func() error { return errorOf(kv.Put(ctx, &pb.PutRequest{Key: key})) },
		"Delete":  func() error { return errorOf(kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key})) },
		"Txn":     func() error { return errorOf(kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{put}})) },
		"Compact": func() error { return errorOf(kv.Compact(ctx, &pb.CompactionRequest{Revision: 1, Physical: true})) },
		"Grant":   func() error { return errorOf(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 1, TTL: 60})) },
		"Revoke":  func() error { return errorOf(leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 2})) },
		"RoleAdd": func() error {
			return errorOf(pb.NewAuthClient(conn).RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "role"}))
		},
		"MemberRemove": func() error {
			return errorOf(pb.NewClusterClient(conn).MemberRemove(ctx, &pb.MemberRemoveRequest{ID: 3}))
		},
		"MoveLeader": func() error {
			return errorOf(pb.NewMaintenanceClient(conn).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: 4}))
		},
	}
}

func TestCallThatChangesAnythingGetsEtcdsRequestTimeout(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		cli := via.opener(t, c)()
		defer loseLeaderUnnoticed(t, c, fault.Frozen, cli)()
		began := time.Now()
		var calls sync.WaitGroup
		for name, call := range changingCalls(harnessContext(t, time.Minute), cli.ActiveConnection()) {
			calls.Go(func() {
				err := call()
				if took := time.Since(began); err == nil || took < etcdRequestTimeout || took > etcdRequestTimeout+time.Second {
					t.Errorf("%s has ended after %v with %v, want an error just after %v", name, took, err, etcdRequestTimeout)
				}
			})
		}
		calls.Wait()
	})
}

// repeatUntilDone gives each attempt the advised deadline.
func repeatUntilDone(t *testing.T, call func(context.Context) error) {
	for range 10 {
		if call(harnessContext(t, advisedDeadline)) == nil {
			return
		}
	}
	t.Error("a call keeps failing")
}

// Each program releases its mutex and takes it again. Its key has the same name in both turns.
func TestUnlockAtAFrozenLeaderReleasesNoLaterTurn(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const programs, freezes = 12, 8
		c := start(t, cluster.Config{})
		open := via.opener(t, c)
		var clients []*clientv3.Client
		var mutexes []*concurrency.Mutex
		for i := range programs {
			clients = append(clients, open())
			session, err := concurrency.NewSession(clients[i])
			must(t, err)
			defer session.Orphan()
			mutexes = append(mutexes, concurrency.NewMutex(session, fmt.Sprint("mutex/", i)))
			must(t, mutexes[i].Lock(t.Context()))
		}
		for range freezes {
			heal := loseLeaderUnnoticed(t, c, fault.Frozen, clients...)
			var turns sync.WaitGroup
			for _, m := range mutexes {
				turns.Go(func() {
					repeatUntilDone(t, m.Unlock)
					repeatUntilDone(t, m.Lock)
				})
			}
			time.Sleep(shortLoss)
			heal()
			turns.Wait()
			time.Sleep(time.Second)
			held, err := leaderOf(t, c).Client().Get(t.Context(), "mutex/", clientv3.WithPrefix())
			must(t, err)
			if held.Count != programs {
				t.Fatalf("%d programs hold their mutex, but %d of those are free for a second holder", programs, programs-held.Count)
			}
		}
	})
}

// The client lists only the followers. What one of them has forwarded reaches the leader when the network heals.
func TestWriteAtAPartitionedFollowerOverwritesNoLaterOne(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const writers = 8
		c := start(t, cluster.Config{})
		followers, cfg := followersOf(t, c), c.ClientConfig()
		cfg.Endpoints = []string{followers[0].Endpoint(), followers[1].Endpoint()}
		cli := newComparedClient(t, cfg)
		time.Sleep(5 * time.Second)
		for range writers { // Both followers show their quorum.
			must(t, errorOf(cli.Put(t.Context(), "before", "")))
		}
		expectNoOverwriteInACut(t, c, followers[0], cli, writers)
	})
}

// expectNoOverwriteInACut has each writer put two values in turn, while a follower is partitioned.
func expectNoOverwriteInACut(t *testing.T, c *cluster.Cluster, follower *cluster.Member, cli *clientv3.Client, writers int) {
	heal := injectFault(t, fault.Cut, c, follower)
	var writing sync.WaitGroup
	for i := range writers {
		writing.Go(func() {
			for _, value := range []string{"first", "second"} {
				repeatUntilDone(t, func(ctx context.Context) error { return errorOf(cli.Put(ctx, fmt.Sprint("key/", i), value)) })
			}
		})
	}
	time.Sleep(shortLoss)
	heal()
	writing.Wait()
	time.Sleep(etcdRequestTimeout)
	keys, err := leaderOf(t, c).Client().Get(t.Context(), "key/", clientv3.WithPrefix())
	must(t, err)
	for _, kv := range keys.Kvs {
		if string(kv.Value) != "second" {
			t.Errorf("%s has the value %q of its caller's earlier write", kv.Key, kv.Value)
		}
	}
}

// expectEachKeyWrittenOnce reads the keys under "once/".
func expectEachKeyWrittenOnce(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	written, err := leaderOf(t, c).Client().Get(t.Context(), "once/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	must(t, err)
	repeated := 0
	for _, kv := range written.Kvs {
		if kv.Version > 1 {
			repeated++
		}
	}
	if repeated > 0 || written.Count == 0 {
		t.Errorf("%d of %d writes were applied more than once", repeated, written.Count)
	}
}

// resendPolicy makes gRPC repeat a write that has failed with Unavailable.
const resendPolicy = `{"methodConfig": [{"name": [{"service": "etcdserverpb.KV"}], "retryPolicy": {
	"retryableStatusCodes": ["UNAVAILABLE"], "maxAttempts": 3, "initialBackoff": "0.1s", "maxBackoff": "0.1s", "backoffMultiplier": 1}}]}`

// The leader has sent the writes to its followers, whose replies take so long that it is lost before it can answer.
func TestClientThatResendsAfterUnavailableAppliesNoWriteTwice(t *testing.T) {
	const peerRTT = 20 * time.Millisecond
	t.Parallel()
	for _, kind := range []fault.Kind{fault.Cut, fault.Frozen, fault.HostUnreachable} {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				conn := rawDial(t, grpcGatewayStart(t, c).address, nil, grpc.WithDefaultServiceConfig(resendPolicy))
				setPeerRTT(t, c, peerRTT)
				time.Sleep(5 * time.Second)
				leader := leaderOf(t, c)
				must(t, rawPut(t.Context(), conn, "before"))
				var writing sync.WaitGroup
				for i := range 4 {
					writing.Go(func() { must(t, rawPut(t.Context(), conn, fmt.Sprint("once/", i))) })
				}
				time.Sleep(peerRTT * 3 / 4)
				heal := injectFault(t, kind, c, leader)
				time.Sleep(shortLoss)
				heal()
				writing.Wait()
				expectEachKeyWrittenOnce(t, c)
			})
		})
	}
}
