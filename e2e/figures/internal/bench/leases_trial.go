package bench

import (
	"context"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	leaseTTL = 30 * time.Second
	// leaseWindow is how long the leases are observed. clientv3 gives one up within a second after its TTL.
	leaseWindow = leaseTTL + 2*time.Second
	// concurrentGrants lets etcd commit the grants in batches.
	concurrentGrants = 256
)

// leaseClient is one way to hold leases. Each begins with its stream at the leader.
type leaseClient struct {
	contender
	isOurs      bool // An official client knows only its one member.
	leaderStays bool // Otherwise the leadership moves to another member once the leases are granted.
}

var leaseClients = []leaseClient{
	{contender: contender{name: "official client, at a follower", open: openOfficial}},
	{contender: contender{name: "official client, at the leader", open: openOfficial}, leaderStays: true},
	{contender: contender{name: "library", open: openWithoutShims}, isOurs: true},
	{contender: contender{name: "gateway --grpc", open: openOfficial, proxy: startGRPCGateway}, isOurs: true},
}

// leaseTrial has one client renew leases on a new cluster.
type leaseTrial struct {
	etcd       string // The path of an etcd binary, or empty for the built-in one.
	count      int
	peerRTT    time.Duration
	endsAtLoss bool
}

type leaseResult struct {
	cores float64 // The CPU use of all members.
	lost  int     // The leases that clientv3 has given up.
}

func (t leaseTrial) run(ctx context.Context, dir string, client leaseClient) (leaseResult, error) {
	b, err := startTestbed(ctx, dir, cluster.Config{Etcd: []string{t.etcd}})
	if err != nil {
		return leaseResult{}, err
	}
	defer b.close()
	for _, m := range b.Members() {
		if err := b.SetPeerFault(m, cluster.Fault{Delay: t.peerRTT / 2}); err != nil {
			return leaseResult{}, err
		}
	}
	leader, err := b.Leader(ctx)
	if err != nil {
		return leaseResult{}, err
	}
	if !client.isOurs {
		b.endpoints = leader.Client().Endpoints()
	}
	cli, disconnect, err := client.connect(ctx, b)
	if err != nil {
		return leaseResult{}, err
	}
	defer disconnect()
	held, err := holdLeases(ctx, cli, t.count)
	if err != nil {
		return leaseResult{}, err
	}
	if !client.leaderStays {
		next := slices.IndexFunc(b.Members(), func(m *cluster.Member) bool { return m != leader })
		if err := b.Transfer(ctx, b.Members()[next]); err != nil {
			return leaseResult{}, err
		}
	}
	return t.observe(ctx, b, held), ctx.Err()
}

func (t leaseTrial) observe(ctx context.Context, b *testbed, held heldLeases) (result leaseResult) {
	began, cpuBefore := time.Now(), b.etcdCPU()
	for time.Since(began) < leaseWindow && clock.Sleep(ctx, time.Second) {
		result.lost = held.countLost()
		if t.endsAtLoss && result.lost > 0 {
			break
		}
	}
	result.cores = (b.etcdCPU() - cpuBefore).Seconds() / time.Since(began).Seconds()
	return result
}

func (b *testbed) etcdCPU() (total time.Duration) {
	for _, m := range b.Members() {
		total += m.Etcd().CPU()
	}
	return total
}

// heldLeases has the channel of each lease that clientv3 renews. It closes the channel when it gives the lease up.
type heldLeases []<-chan *clientv3.LeaseKeepAliveResponse

// holdLeases grants leases as fast as etcd can, and has them renewed until the client is closed.
func holdLeases(ctx context.Context, cli *clientv3.Client, count int) (heldLeases, error) {
	held := make(heldLeases, count)
	granting, ctx := errgroup.WithContext(ctx)
	granting.SetLimit(concurrentGrants)
	for i := range held {
		granting.Go(func() error {
			lease, err := cli.Grant(ctx, int64(leaseTTL/time.Second))
			if err == nil {
				held[i], err = cli.KeepAlive(context.Background(), lease.ID) // Another context would cost a goroutine.
			}
			return err
		})
	}
	return held, granting.Wait()
}

func (h heldLeases) countLost() (lost int) {
	for _, responses := range h {
		if isClosed(responses) {
			lost++
		}
	}
	return lost
}

// isClosed discards the responses that have arrived.
func isClosed(responses <-chan *clientv3.LeaseKeepAliveResponse) bool {
	for {
		select {
		case _, isOpen := <-responses:
			if !isOpen {
				return true
			}
		default:
			return false
		}
	}
}
