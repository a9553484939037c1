//go:build acceptance

package acceptance

import (
	"context"
	"io"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// nearRTT between the members limits a stream at a follower to 500 renewals a second.
const nearRTT = 2 * time.Millisecond

func startNearCluster(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	c := start(t, cfg)
	setPeerRTT(t, c, nearRTT)
	return c
}

// restartAllWithLeaderOutOfReach is like restartAllAfter, but the clients can then reach only the followers.
func restartAllWithLeaderOutOfReach(t *testing.T, c *cluster.Cluster, outage time.Duration) {
	setAllClientFaults(t, c, cluster.Fault{Drop: true})
	restartAllAfter(t, c, outage)
	for _, follower := range followersOf(t, c) {
		must(t, c.SetClientFault(follower, cluster.Fault{}))
	}
}

// Renewals can pile up only at a follower. If the gateway knows no leader, chance decides whether a stream returns to one,
// so the last case leaves it no other member.
func TestManyLeasesOutlastAnOutageBehindTheGateway(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		knowsLeader bool
		restart     func(*testing.T, *cluster.Cluster, time.Duration)
		outage      time.Duration
	}{
		"known leader":   {true, restartAllAfter, 25 * time.Second},
		"unknown leader": {false, restartAllAfter, 25 * time.Second},
		"only followers": {true, restartAllWithLeaderOutOfReach, 35 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const count, ttl = 1000, time.Minute
				var c *cluster.Cluster
				var open func() *clientv3.Client
				if tt.knowsLeader {
					c = startNearCluster(t, cluster.Config{})
					open = viaGateway.opener(t, c)
				} else {
					c = startNearCluster(t, cluster.Config{Auth: true, EtcdFlags: append(jwtFlags(t), "--bcrypt-cost=4")})
					open = viaGateway.opener(t, c, "--user=")
				}
				holders := []*leaseHolder{holdLeases(t, open(), count, ttl), holdLeases(t, open(), count, ttl)}
				time.Sleep(ttl / 6)

				tt.restart(t, c, tt.outage)
				for _, h := range holders {
					h.add(1, ttl)
				}
				time.Sleep(ttl + 5*time.Second)
				expectNoLoss(t, leaderOf(t, c), holders...)
			})
		})
	}
}

func TestManyLeasesOutlastAStall(t *testing.T) {
	t.Parallel()
	const count, ttl, length = 1500, 30 * time.Second, 12 * time.Second
	for name, stall := range map[string]func(*testing.T, *cluster.Cluster){
		"all members freeze": func(t *testing.T, c *cluster.Cluster) {
			for _, m := range c.Members() {
				defer injectFault(t, fault.Frozen, c, m)()
			}
			time.Sleep(length)
		},
		"the network is lost": func(t *testing.T, c *cluster.Cluster) {
			setAllClientFaults(t, c, cluster.Fault{Drop: true})
			time.Sleep(length)
			setAllClientFaults(t, c, cluster.Fault{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateWithEachEntry(t, func(t *testing.T, via entry) {
				c := startNearCluster(t, cluster.Config{})
				h := holdLeases(t, via.opener(t, c)(), count, ttl)
				asFollower(t, c, h.member.Load())
				stall(t, c)
				time.Sleep(2 * ttl)
				expectNoLoss(t, leaderOf(t, c), h)
			})
		})
	}
}

// The benchmark "leases" does the same on real members, and compares their CPU time.
func TestManyLeasesOutlastATransferOfTheLeadership(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const count, ttl = 10_000, 30 * time.Second
		c := startNearCluster(t, cluster.Config{})
		h := holdLeases(t, via.opener(t, c)(), count, ttl)
		asFollower(t, c, h.member.Load())
		time.Sleep(ttl + 5*time.Second)
		expectNoLoss(t, leaderOf(t, c), h)
		h.expectAt(leaderOf(t, c))
	})
}

// Each client renews two leases in turn while the members are out of reach. All get a response to each request, in order.
func TestOnlyClientsThatRepeatRenewalsHaveThemMerged(t *testing.T) {
	t.Parallel()
	const requests = 20
	asKeepAliveOfClientv3 := func(ctx context.Context) context.Context { return asClientv3(clientv3.WithRequireLeader(ctx)) }
	unchanged := func(ctx context.Context) context.Context { return ctx }
	for name, tt := range map[string]struct {
		agent     string
		metadata  func(context.Context) context.Context
		forwarded int
	}{
		"clientv3":                    {"", asKeepAliveOfClientv3, 2},
		"jetcd":                       {javaAgent, clientv3.WithRequireLeader, 2},
		"a stub on clientv3's socket": {"", asClientv3, requests},
		"another Java client":         {javaAgent, unchanged, requests},
		"Python":                      {pythonAgent, clientv3.WithRequireLeader, requests},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				conn := rawDial(t, grpcGatewayStart(t, c).address, nil, grpc.WithUserAgent(tt.agent))
				leases := []int64{grantLease(t, conn), grantLease(t, conn)}
				stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(tt.metadata(harnessContext(t, setupTimeout)))
				must(t, err)

				setAllClientFaults(t, c, cluster.Fault{Drop: true})
				for i := range requests {
					must(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: leases[i%2]}))
				}
				time.Sleep(50 * time.Millisecond)
				setAllClientFaults(t, c, cluster.Fault{})
				must(t, stream.CloseSend())
				for i := range requests {
					if r, err := stream.Recv(); r.GetID() != leases[i%2] || r.GetTTL() <= 0 {
						t.Fatalf("response %d is %v (%v), want a renewal of lease %d", i, r, err, leases[i%2])
					}
				}
				if r, err := stream.Recv(); err != io.EOF {
					t.Errorf("got %v (%v), want the end of the stream", r, err)
				}
				if got := metricOfMethod(t, sentMessages, "LeaseKeepAlive", c.Members()...); got != tt.forwarded {
					t.Errorf("the members have answered %d renewals, want %d", got, tt.forwarded)
				}
			})
		})
	}
}
