package bench

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/e2e/scenario"
)

// GatewayClients runs the gateway scenarios with every client that is installed.
func GatewayClients(ctx context.Context, c Config) error {
	clients := []string{""}
	for _, name := range slices.Sorted(maps.Keys(load.Others)) {
		if check := load.Others[name]; exec.Command(check[0], check[1:]...).Run() == nil {
			clients = append(clients, name)
		} else {
			fmt.Fprintf(c.Out, "%s is not installed and left out: %q fails.\n", name, check)
		}
	}
	var rows []failoverRow
	for _, sc := range scenario.List {
		for _, client := range clients {
			if sc.Gateway != nil && sc.Writers == 0 {
				rows = append(rows, failoverRow{scenario: sc.Name, client: client})
			}
		}
	}
	return measureFailover(ctx, c, rows, scenario.Once)
}

// GatewayCost compares three routes to a member: direct, through etcd's gateway and through ours. The routes
// take turns, so that other load on the machine affects all of them alike.
func GatewayCost(ctx context.Context, c Config) error {
	b, err := startTestbed(ctx, c.Dir, cluster.Config{Members: 1})
	if err != nil {
		return err
	}
	defer b.close()
	addresses := slices.Clone(b.endpoints)
	for _, role := range []string{"etcd", "shim"} {
		gateway, address, err := cluster.Gateway(ctx, b.network, role, role, b.endpoints, filepath.Join(b.dir, role+".log"))
		if err != nil {
			return err
		}
		defer gateway.Kill()
		addresses = append(addresses, address)
	}
	var routes []*clientv3.Client
	for _, address := range addresses {
		cli, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		defer cli.Close()
		routes = append(routes, cli)
	}
	printHeader(c.Out, 0, "Concurrent Gets", "Direct", "`etcd gateway`", "`quorumshim gateway`")
	for _, calls := range []int{1, 64, 512} {
		durations := make([][]time.Duration, len(routes))
		for range max(100, 5000/calls) {
			for i, cli := range routes {
				d, err := timeGets(ctx, cli, calls)
				if err != nil {
					return err
				}
				durations[i] = append(durations[i], d)
			}
		}
		cells := []string{fmt.Sprint(calls)}
		for _, batches := range durations {
			seconds := median(batches, time.Duration.Seconds)
			cells = append(cells, fmt.Sprintf("%.2f ms, %.0f/s", seconds*1000, float64(calls)/seconds))
		}
		printRow(c.Out, cells...)
	}
	return nil
}

// timeGets returns how long a batch of concurrent Gets takes.
func timeGets(ctx context.Context, cli *clientv3.Client, calls int) (time.Duration, error) {
	start := time.Now()
	var batch errgroup.Group
	for range calls {
		batch.Go(func() error { _, err := cli.Get(ctx, "k"); return err })
	}
	err := batch.Wait()
	return time.Since(start), err
}
