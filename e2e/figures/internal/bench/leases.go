package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	leaseCount = 10_000
	leaseTTL   = 30 * time.Second
	// leaseWindow is how long the leases are observed. clientv3 gives one up within a second after its TTL.
	leaseWindow = leaseTTL + 2*time.Second
	// concurrentGrants lets etcd commit the grants in batches.
	concurrentGrants = 256
	// maxLeaseCPURatio limits the members' CPU use, relative to that with an official client at a follower.
	maxLeaseCPURatio = 0.25
)

var ourLeaseClients = []contender{
	{name: "library", open: openWithoutShims},
	{name: "gateway", open: openOfficial, proxy: startGRPCGateway},
}

// Leases checks that the library and the gateway keep many leases after a leader change, and that this costs the
// members far less CPU than an official client whose stream stays at the old leader.
func Leases(ctx context.Context, c Config) error {
	if runtime.GOOS != "linux" {
		return errors.New("leases measures the members' CPU use, which needs Linux")
	}
	official, err := measureLeases(ctx, c.Dir, contender{open: openOfficialAtLeader(ctx)})
	if err != nil {
		return fmt.Errorf("official client: %w", err)
	}
	printHeader(c.Out, 1, fmt.Sprint("Client with ", leaseCount, " leases"), "CPU of members, relative to the official client", "Leases lost")
	var violations []error
	for _, client := range ourLeaseClients {
		ours, err := measureLeases(ctx, c.Dir, client)
		if err != nil {
			return fmt.Errorf("%s: %w", client.name, err)
		}
		ratio := ours.cores / official.cores
		printRow(c.Out, client.name, fmt.Sprintf("%.2f", ratio), fmt.Sprint(ours.lost))
		if ours.lost > 0 || ratio > maxLeaseCPURatio {
			violations = append(violations, fmt.Errorf("%s: want no lost lease, and a CPU ratio of at most %v", client.name, maxLeaseCPURatio))
		}
	}
	return errors.Join(violations...)
}

// openOfficialAtLeader opens a client that knows only the current leader, so that its stream begins where ours do.
func openOfficialAtLeader(ctx context.Context) func(*testbed, clientv3.Config) (*clientv3.Client, error) {
	return func(b *testbed, _ clientv3.Config) (*clientv3.Client, error) {
		leader, err := b.Leader(ctx)
		if err != nil {
			return nil, err
		}
		return officialClient(leader.Client().Endpoints()...)
	}
}

type leaseResult struct {
	cores float64 // This is the CPU use of all members.
	lost  int     // clientv3 has given up so many leases.
}

// measureLeases has one client renew leases on a new cluster, and moves the leadership once they are granted.
func measureLeases(ctx context.Context, dir string, client contender) (leaseResult, error) {
	b, err := startTestbed(ctx, dir, cluster.Config{})
	if err != nil {
		return leaseResult{}, err
	}
	defer b.close()
	leader, err := b.Leader(ctx)
	if err != nil {
		return leaseResult{}, err
	}
	cli, disconnect, err := client.connect(ctx, b)
	if err != nil {
		return leaseResult{}, err
	}
	defer disconnect()
	held, err := holdLeases(ctx, cli)
	if err != nil {
		return leaseResult{}, err
	}
	next := slices.IndexFunc(b.Members(), func(m *cluster.Member) bool { return m != leader })
	err = b.Transfer(ctx, b.Members()[next])
	if err != nil {
		return leaseResult{}, err
	}
	before := b.etcdCPU()
	clock.Sleep(ctx, leaseWindow)
	cores := (b.etcdCPU() - before).Seconds() / leaseWindow.Seconds()
	return leaseResult{cores: cores, lost: held.countLost()}, ctx.Err()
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
func holdLeases(ctx context.Context, cli *clientv3.Client) (heldLeases, error) {
	held := make(heldLeases, leaseCount)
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
