package bench

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// featureTable is a choice of features and routes.
type featureTable struct {
	rows        []feature
	routes      []routeName
	comparisons []comparison
}

// Features times each feature directly, through the library, through the gateway and through grpc-proxy. A row that
// misses its goal is listed but is no error, because two routes of equal speed would fail by chance.
func Features(ctx context.Context, c Config) error {
	table := featureTable{
		rows:        features,
		routes:      []routeName{directRoute, libraryRoute, gatewayRoute, jsonRoute, grpcProxyRoute},
		comparisons: []comparison{gatewayToProxy, libraryToDirect},
	}
	misses, err := table.print(ctx, c)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "\nRows that miss the goal, worst first: %s\n", worstFirst(misses))
	return nil
}

func (t featureTable) print(ctx context.Context, c Config) (misses []miss, err error) {
	if c.Turn <= 0 {
		return nil, fmt.Errorf("--turn %v: want a positive length", c.Turn)
	}
	if t.rows, err = selectRows(c.Only, t.rows); err != nil {
		return nil, err
	}
	if c.Profile != "" {
		if err := os.MkdirAll(c.Profile, 0o755); err != nil {
			return nil, err
		}
	}
	// By default, a compaction pauses after every 1,000 keys, which would add up between the turns.
	b, err := startTestbed(ctx, c.Dir, cluster.Config{EtcdFlags: []string{"--compaction-batch-limit", "1000000"}})
	if err != nil {
		return nil, err
	}
	defer b.close()
	if err := writeReadKeys(ctx, b.Members()[0].Client()); err != nil {
		return nil, err
	}
	app := featureApp{Members: b.endpoints, Runs: c.Runs, TurnLength: c.Turn, ProfileDir: c.Profile}
	for _, name := range t.routes {
		r, stop, err := b.openRoute(ctx, name, c.Profile != "")
		if err != nil {
			return nil, err
		}
		defer stop()
		app.Routes = append(app.Routes, r)
	}
	t.printHeader(c)
	for _, row := range t.rows {
		rounds, err := b.measureFeature(ctx, app, row)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", row, err)
		}
		printRow(c.Out, t.cells(row, rounds)...)
		misses = append(misses, t.misses(row, rounds)...)
	}
	return misses, nil
}

func (b *testbed) measureFeature(ctx context.Context, app featureApp, f feature) ([]round, error) {
	app.Feature = slices.IndexFunc(features, func(other feature) bool { return other.String() == f.String() })
	if err := b.checkNoCache(ctx, app); err != nil {
		return nil, err
	}
	result, err := resultOf[featureResult](ctx, b, app)
	return result.Rounds, err
}

// checkNoCache makes a warm-up through grpc-proxy alone, and checks that as many messages have reached the members.
func (b *testbed) checkNoCache(ctx context.Context, app featureApp) error {
	method := features[app.Feature].reaches
	i := slices.IndexFunc(app.Routes, func(r route) bool { return r.Name == grpcProxyRoute })
	if method == "" {
		return nil
	}
	before, err := b.messagesReceived(ctx, method)
	if err != nil {
		return err
	}
	result, err := resultOf[featureResult](ctx, b, featureApp{Feature: app.Feature, Routes: app.Routes[i : i+1], Members: app.Members})
	if err != nil {
		return err
	}
	after, err := b.messagesReceived(ctx, method)
	if made := result.WarmUp[grpcProxyRoute].Operations; err == nil && after-before < made {
		return fmt.Errorf("only %d of %d operations reached a member, so grpc-proxy answered the others", after-before, made)
	}
	return err
}

func (b *testbed) messagesReceived(ctx context.Context, method memberMethod) (total int, err error) {
	for _, m := range b.Members() {
		count, err := m.Metric(ctx, "grpc_server_msg_received_total", fmt.Sprintf("grpc_method=%q", method))
		if err != nil {
			return 0, err
		}
		total += int(count)
	}
	return total, nil
}

func (t featureTable) printHeader(c Config) {
	fmt.Fprintf(c.Out, "Operations a second on three members, and the CPU time for one: of the proxy, or of the calling process if there is none.\n"+
		"Figures are medians of %d rounds with turns of %v, and ratios are taken within a round. In the rows for events and renewals, each one is an operation.\n"+
		"%s marks a call that the route does not have.\n\n", c.Runs, c.Turn, unsupportedCell)
	columns := []string{"Feature"}
	for _, name := range t.routes {
		columns = append(columns, string(name))
	}
	for _, pair := range t.comparisons {
		columns = append(columns, fmt.Sprintf("%s / %s", pair.route, pair.reference))
	}
	printHeader(c.Out, 1, columns...)
}

func (t featureTable) cells(row feature, rounds []round) []string {
	cells := []string{row.String()}
	for _, name := range t.routes {
		cells = append(cells, routeCell(name, rounds))
	}
	for _, pair := range t.comparisons {
		cells = append(cells, pair.cell(rounds))
	}
	return cells
}

func routeCell(name routeName, rounds []round) string {
	if _, isSupported := rounds[0][name]; !isSupported {
		return unsupportedCell
	}
	cell := withThreeDigits(median(rounds, func(r round) float64 { return r[name].Rate })) + "/s"
	if cpu := median(rounds, func(r round) time.Duration { return r[name].CPU }); cpu > 0 {
		cell += ", " + withThreeDigits(float64(cpu)/float64(time.Microsecond)) + " µs"
	}
	return cell
}

// withThreeDigits shows at least three significant digits of a number above 1, and never an exponent.
func withThreeDigits(number float64) string {
	if number >= 100 {
		return fmt.Sprintf("%.0f", number)
	}
	return fmt.Sprintf("%.3g", number)
}

func (c comparison) cell(rounds []round) string {
	got, isSupported := c.ratiosOf(rounds)
	if !isSupported {
		return unsupportedCell
	}
	if got.cpu == 0 {
		return fmt.Sprintf("%.2f", got.rate)
	}
	return fmt.Sprintf("%.2f, CPU %.2f", got.rate, got.cpu)
}

func (t featureTable) misses(row feature, rounds []round) (misses []miss) {
	for _, pair := range slices.Concat(t.comparisons, row.ownGoals()) {
		got, isSupported := pair.ratiosOf(rounds)
		if m, isMiss := pair.missOf(row.String(), got); isSupported && isMiss {
			misses = append(misses, m)
		}
	}
	return misses
}
