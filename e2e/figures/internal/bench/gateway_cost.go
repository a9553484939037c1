package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The indexes of the routes that are compared.
const (
	direct = iota
	otherProxy
	grpcMode
)

var routes = []proxyKind{direct: {name: "Direct"}, otherProxy: grpcProxy, grpcMode: callGateway, tcpRelay, etcdGateway}

const (
	// routeTurn is long enough for several of the largest lists.
	routeTurn = 500 * time.Millisecond

	listKeys = 10_000
)

// costRow is a call and how many of them are in flight.
type costRow struct {
	name       string
	concurrent int
	op         func() clientv3.Op
}

func (r costRow) String() string { return fmt.Sprintf("%s, %d concurrent", r.name, r.concurrent) }

var costRows = []costRow{
	{"Get", 1, get.randomOp}, {"Get", 64, get.randomOp},
	{"Put", 1, put.randomOp}, {"Put", 64, put.randomOp},
	{"1 MB list", 1, listOf(1000)}, {"1 MB list", 8, listOf(1000)}, {"10 MB list", 1, listOf(listKeys)},
}

func listOf(keys int) func() clientv3.Op {
	return func() clientv3.Op { return clientv3.OpGet(listKey(0), clientv3.WithRange(listKey(keys))) }
}

// GatewayCost compares the routes to a cluster of one member, so that none of them can gain by its choice
// of member. The routes take turns, so that other load on the machine affects all of them alike.
func GatewayCost(ctx context.Context, c Config) error {
	if c.Runs < 1 {
		return fmt.Errorf("--runs %d: gateway-cost needs at least 1", c.Runs)
	}
	rows, err := selectRows(c.Only, costRows)
	if err != nil {
		return err
	}
	b, err := startTestbed(ctx, c.Dir, cluster.Config{Members: 1})
	if err != nil {
		return err
	}
	defer b.close()
	return b.printCallRates(ctx, c, rows)
}

func (b *testbed) printCallRates(ctx context.Context, c Config, rows []costRow) error {
	if len(rows) == 0 {
		return nil
	}
	var clients []*clientv3.Client
	for _, r := range routes {
		address := b.endpoints[0]
		if r.command != nil {
			p, err := b.startProxy(ctx, r)
			if err != nil {
				return err
			}
			defer p.Kill()
			address = p.address
		}
		cli, err := officialClient(address)
		if err != nil {
			return err
		}
		defer cli.Close()
		clients = append(clients, cli)
	}
	if err := writeKeys(ctx, b.Members()[0].Client()); err != nil {
		return err
	}
	return b.printRounds(ctx, c, rows, clients)
}

// printRounds measures the rows with one client for each route.
func (b *testbed) printRounds(ctx context.Context, c Config, rows []costRow, clients []*clientv3.Client) error {
	columns := []string{"Call"}
	for _, r := range routes {
		columns = append(columns, r.name)
	}
	fmt.Fprintf(c.Out, "Calls a second in %d rounds of turns: medians, and for ratios also (lowest-highest).\n\n", c.Runs)
	printHeader(c.Out, 1, append(columns, "`--grpc` / "+routes[otherProxy].name, "`--grpc` / direct")...)
	for _, row := range rows {
		rounds, err := b.measureRounds(ctx, row, clients, c.Runs)
		if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		cells := []string{row.String()}
		for i := range routes {
			cells = append(cells, fmt.Sprintf("%.0f", median(rounds, func(r round) float64 { return r[i] })))
		}
		printRow(c.Out, append(cells, ratioTo(otherProxy, rounds), ratioTo(direct, rounds))...)
	}
	fmt.Fprintln(c.Out)
	return nil
}

// writeKeys writes what the Gets and the lists read.
func writeKeys(ctx context.Context, cli *clientv3.Client) error {
	var puts []clientv3.Op
	for i := range listKeys {
		puts = append(puts, clientv3.OpPut(listKey(i), strings.Repeat("v", listValueSize)))
	}
	for i := range 1000 { // These are the keys of [callKind.randomOp].
		puts = append(puts, clientv3.OpPut(fmt.Sprint("/speed/", i), value))
	}
	const opsPerTxn = 100
	for batch := range slices.Chunk(puts, opsPerTxn) {
		if _, err := cli.Txn(ctx).Then(batch...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

// round holds the call rate of each route.
type round []float64

// measureRounds begins each round with another route, because a turn pays for the garbage of the one before.
func (b *testbed) measureRounds(ctx context.Context, row costRow, clients []*clientv3.Client, runs int) ([]round, error) {
	callers := make([]caller, len(clients))
	for i, cli := range clients {
		callers[i] = func(ctx context.Context) error { _, err := cli.Do(ctx, row.op()); return err }
		if err := b.warmUp(ctx, row.concurrent, callers[i]); err != nil {
			return nil, fmt.Errorf("%s: %w", routes[i].name, err)
		}
	}
	rounds := make([]round, runs)
	for run := range rounds {
		rounds[run] = make(round, len(callers))
		for turn := range callers {
			i := (run + turn) % len(callers)
			got, err := measureTurn(routeTurn, row.concurrent, callers[i])
			if err = errors.Join(err, ctx.Err()); err != nil {
				return nil, fmt.Errorf("%s: %w", routes[i].name, err)
			}
			rounds[run][i] = got.rate
		}
	}
	return rounds, nil
}

// warmUp also proves that every call reaches the member. grpc-proxy would answer serializable reads from its cache.
func (b *testbed) warmUp(ctx context.Context, concurrent int, call caller) error {
	received := func() (float64, error) {
		return b.Members()[0].Metric(ctx, "grpc_server_started_total", `grpc_service="etcdserverpb.KV"`)
	}
	before, err := received()
	if err != nil {
		return err
	}
	var sent atomic.Int64
	if _, err := measureTurn(routeTurn, concurrent, func(ctx context.Context) error { sent.Add(1); return call(ctx) }); err != nil {
		return err
	}
	after, err := received()
	if err == nil && int64(after-before) < sent.Load() {
		return fmt.Errorf("only %.0f of %d calls reached the member, so a cache answered the others", after-before, sent.Load())
	}
	return err
}

// ratioTo compares the gRPC mode with another route within each round.
func ratioTo(other int, rounds []round) string {
	var ratios []float64
	for _, r := range rounds {
		ratios = append(ratios, r[grpcMode]/r[other])
	}
	slices.Sort(ratios)
	return fmt.Sprintf("%.2f (%.2f-%.2f)", ratios[len(ratios)/2], ratios[0], ratios[len(ratios)-1])
}
