package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/cgroup"
)

// quotaTestbed is a cluster in network namespaces, with a cgroup for each etcd process. Shims have no quota.
type quotaTestbed struct {
	*testbed
	groups []*cgroup.CPU
}

func startQuotaTestbed(ctx context.Context, dir string, setup capacitySetup) (*quotaTestbed, error) {
	b := &quotaTestbed{}
	if err := b.start(ctx, dir, setup); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

func (b *quotaTestbed) start(ctx context.Context, dir string, setup capacitySetup) error {
	for range setup.members {
		group, err := cgroup.NewCPU()
		if err != nil {
			return err
		}
		b.groups = append(b.groups, group)
	}
	network, err := cluster.NewHosts()
	if err != nil {
		return err
	}
	b.testbed, err = startTestbedOn(ctx, network, dir, cluster.Config{
		Members:   setup.members,
		Shims:     int(setup.shims),
		EtcdFlags: []string{fmt.Sprintf("--unsafe-no-fsync=%t", !setup.fsync)},
	})
	if err != nil {
		return err
	}
	for i, m := range b.Members() {
		if err := b.groups[i].Add(m.Etcd().Pid()); err != nil {
			return err
		}
	}
	return nil
}

func (b *quotaTestbed) close() (err error) {
	if b.testbed != nil {
		b.testbed.close()
		err = os.RemoveAll(b.dir) // Large Puts leave too much data to keep until the last set-up ends.
	}
	for _, group := range b.groups {
		err = errors.Join(err, group.Remove())
	}
	return err
}

func (b *quotaTestbed) setQuota(quota cgroup.Quota) (err error) {
	for _, group := range b.groups {
		err = errors.Join(err, group.SetQuota(quota))
	}
	return err
}

// capacityTurn is what each of the compared clients does in a run.
type capacityTurn struct {
	load      capacityLoad
	quota     cgroup.Quota
	startRate float64 // calls a second, or zero for a closed loop
}

func (t capacityTurn) run(ctx context.Context, clients []loadClient) (calls []timedCall, window time.Duration) {
	if t.startRate == 0 {
		return runClosedLoop(ctx, clients), closedLoopWindow
	}
	return runOpenLoop(ctx, clients, t.startRate), openLoopWindow
}

type capacityResult struct {
	callStats
	amplification float64 // calls that the members got for each call of the application, with checks and repeats
	machine       machineUse
}

// measure runs one turn. Its clients and gateway are new, so that their checks burden no other turn.
func (b *quotaTestbed) measure(ctx context.Context, turn capacityTurn, who capacityClient) (capacityResult, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := b.resetKeys(ctx, turn.load); err != nil {
		return capacityResult{}, fmt.Errorf("write the keys: %w", err)
	}
	leader, err := b.Leader(ctx)
	if err != nil {
		return capacityResult{}, err
	}
	f := fleet{Official: who != viaLibrary, Endpoints: b.endpoints} // The shims are on their default port.
	switch who {
	case viaLeaderOnly:
		f.Endpoints = leader.Client().Endpoints()
	case viaGateway:
		gateway, address, err := startGRPCGateway(ctx, b.testbed)
		if err != nil {
			return capacityResult{}, err
		}
		defer gateway.Kill()
		f.Endpoints = []string{address}
	}
	clients := make([]loadClient, capacityClients)
	for i := range clients {
		cli, err := f.open()
		if err != nil {
			return capacityResult{}, err
		}
		defer cli.Close()
		if _, err := cli.Get(ctx, quietKey); err != nil {
			return capacityResult{}, fmt.Errorf("connect to %v: %w", f.Endpoints, err)
		}
		clients[i] = turn.load.newClient(i, cli)
	}
	return b.runWithQuota(ctx, turn, clients, leader.ID())
}

// runWithQuota limits the members only while the load runs, so that they clear their backlog before the next turn.
func (b *quotaTestbed) runWithQuota(ctx context.Context, turn capacityTurn, clients []loadClient, leader uint64) (capacityResult, error) {
	before, err := b.startedCalls(ctx)
	if err != nil {
		return capacityResult{}, err
	}
	if err := b.setQuota(turn.quota); err != nil {
		return capacityResult{}, err
	}
	ticks := readMachineTicks()
	calls, window := turn.run(ctx, clients)
	machine := readMachineTicks().useSince(ticks)
	if err := b.setQuota(cgroup.Unlimited); err != nil {
		return capacityResult{}, err
	}
	after, err := b.startedCalls(ctx)
	return capacityResult{
		callStats:     summarizeCalls(calls, window, leader),
		amplification: (after - before) / float64(len(calls)),
		machine:       machine,
	}, err
}

// resetKeys writes the clients' keys and compacts their history, which would otherwise fill the database. It returns
// when every member has applied that.
func (b *quotaTestbed) resetKeys(ctx context.Context, l capacityLoad) error {
	admin := b.Members()[0].Client()
	var revision int64
	for i := range capacityClients {
		c := l.newClient(i, admin)
		response, err := admin.Put(ctx, c.key, c.value)
		if err != nil {
			return err
		}
		revision = response.Header.Revision
	}
	if _, err := admin.Compact(ctx, revision, clientv3.WithCompactPhysical()); err != nil {
		return err
	}
	for _, m := range b.Members() {
		if _, err := m.Client().Get(ctx, quietKey); err != nil {
			return err
		}
	}
	return nil
}

func (b *quotaTestbed) startedCalls(ctx context.Context) (sum float64, err error) {
	for _, m := range b.Members() {
		n, err := m.Metric(ctx, "grpc_server_started_total")
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}
