package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/cgroup"
)

// capacitySetup is a cluster that several rows share.
type capacitySetup struct {
	members int
	shims   shimCount
	fsync   bool
}

func (s capacitySetup) String() string {
	disk := "no fsync"
	if s.fsync {
		disk = "with fsync"
	}
	return fmt.Sprintf("%d members, %s, %s", s.members, s.shims, disk)
}

// These quotas are divided between the members. They leave most of two cores to the clients and the gateway.
const (
	closedLoopQuota cgroup.Quota = 60
	openLoopQuota   cgroup.Quota = 45
)

func (s capacitySetup) memberQuota(l capacityLoad) cgroup.Quota {
	total := closedLoopQuota
	if l.isOpenLoop {
		total = openLoopQuota
	}
	return max(total/cgroup.Quota(s.members), cgroup.MinQuota)
}

// capacityClient is the way in which the clients of a turn reach the members.
type capacityClient string

const (
	viaOfficial   capacityClient = "official"
	viaLeaderOnly capacityClient = "official, leader only"
	viaLibrary    capacityClient = "library"
	viaGateway    capacityClient = "gateway"
)

type capacityRow struct {
	setup  capacitySetup
	load   capacityLoad
	client capacityClient
}

func (r capacityRow) String() string {
	return fmt.Sprintf("%s, %s, %s", r.setup, r.load.name, r.client)
}

func capacityRows() (rows []capacityRow) {
	for _, members := range []int{3, 5} {
		for _, shims := range []shimCount{0, shimCount(members)} {
			rows = append(rows, capacitySetup{members: members, shims: shims}.rows()...)
			rows = append(rows, capacitySetup{members: members, shims: shims, fsync: true}.rows()...)
		}
	}
	return rows
}

func (s capacitySetup) rows() (rows []capacityRow) {
	for _, l := range capacityLoads {
		if !s.fsync || l.onlyWrites() {
			rows = append(rows, capacityRow{s, l, viaLibrary}, capacityRow{s, l, viaGateway})
		}
	}
	return rows
}

// Capacity measures how much of a cluster's capacity the library and the gateway use. Each member has a CPU quota,
// because on shared cores a busy leader would take the time that its followers leave.
func Capacity(ctx context.Context, c Config) error {
	if c.Quota != 0 && c.Quota < int(cgroup.MinQuota) {
		return fmt.Errorf("--quota %d: want at least %d", c.Quota, cgroup.MinQuota)
	}
	rows, err := selectRows(c.Only, capacityRows())
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Medians (lowest-highest) of %d runs with %d separate clients. A quota is each member's share of a core in every %v.\n"+
		"Where the machine is marked as saturated, the members may not have been the bottleneck.\n", c.Runs, capacityClients, cgroup.Period)
	for _, rows := range groupAdjacent(rows, func(r capacityRow) capacitySetup { return r.setup }) {
		if err := printCapacityTable(ctx, c, rows); err != nil {
			return fmt.Errorf("%s: %w", rows[0].setup, err)
		}
	}
	return nil
}

// groupAdjacent splits the items wherever the key changes.
func groupAdjacent[T any, K comparable](items []T, key func(T) K) (groups [][]T) {
	for i, item := range items {
		if i == 0 || key(item) != key(items[i-1]) {
			groups = append(groups, nil)
		}
		last := len(groups) - 1
		groups[last] = append(groups[last], item)
	}
	return groups
}

// printCapacityTable measures rows that have the same set-up.
func printCapacityTable(ctx context.Context, c Config, rows []capacityRow) (err error) {
	b, err := startQuotaTestbed(ctx, c.Dir, rows[0].setup)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	fmt.Fprintf(c.Out, "\n%s:\n\n", rows[0].setup)
	printHeader(c.Out, 2, "Load", "Client", "Quota", "Calls a second", "Ratio to official", "Ratio to leader only",
		"Failed, %", "Median latency", "Served by the leader", "Members' calls per call", "Machine")
	for _, rows := range groupAdjacent(rows, func(r capacityRow) capacityLoad { return r.load }) {
		if err := printCapacityLoad(ctx, c, b, rows); err != nil {
			return fmt.Errorf("%s: %w", rows[0].load.name, err)
		}
	}
	return nil
}

// printCapacityLoad measures rows that have the same load, beside the official clients that they are compared with.
func printCapacityLoad(ctx context.Context, c Config, b *quotaTestbed, rows []capacityRow) (err error) {
	l := rows[0].load
	turn := capacityTurn{load: l, quota: cmp.Or(cgroup.Quota(c.Quota), rows[0].setup.memberQuota(l))}
	if l.isOpenLoop {
		turn.startRate, err = calibrate(func(rate float64) (callStats, error) {
			result, err := b.measure(ctx, capacityTurn{load: l, quota: turn.quota, startRate: rate}, viaOfficial)
			return result.callStats, err
		})
		if err != nil {
			return err
		}
	}
	clients := []capacityClient{viaOfficial}
	if l.onlyWrites() {
		clients = append(clients, viaLeaderOnly)
	}
	for _, row := range rows {
		clients = append(clients, row.client)
	}
	runs := make([]capacityRun, c.Runs)
	for i := range runs {
		runs[i] = capacityRun{}
		for j := range clients {
			who := clients[(i+j)%len(clients)] // The order rotates, so that a drift favours no client.
			if runs[i][who], err = b.measure(ctx, turn, who); err != nil {
				return fmt.Errorf("%s: %w", who, err)
			}
		}
	}
	for _, who := range clients {
		printRow(c.Out, turn.cells(runs, who)...)
	}
	return nil
}

// capacityRun holds one turn of each client.
type capacityRun map[capacityClient]capacityResult

func (t capacityTurn) cells(runs []capacityRun, who capacityClient) []string {
	ratio := func(reference capacityClient) string {
		if _, isMeasured := runs[0][reference]; !isMeasured || who == reference || t.load.isOpenLoop {
			return "-"
		}
		return medianAndRange(runs, func(r capacityRun) float64 { return r[who].rate / r[reference].rate })
	}
	rate := fmt.Sprintf("%.0f", median(runs, func(r capacityRun) float64 { return r[who].rate }))
	if t.load.isOpenLoop {
		rate = fmt.Sprintf("%.0f started", t.startRate)
	}
	failed := "none"
	if slices.ContainsFunc(runs, func(r capacityRun) bool { return r[who].failedShare > 0 }) {
		failed = medianAndRange(runs, func(r capacityRun) float64 { return 100 * r[who].failedShare })
	}
	machine := median(runs, func(r capacityRun) machineUse { return r[who].machine })
	return []string{
		t.load.name, string(who), t.quota.String(), rate, ratio(viaOfficial), ratio(viaLeaderOnly), failed,
		fmt.Sprintf("%d ms", median(runs, func(r capacityRun) int64 { return r[who].medianLatency.Milliseconds() })),
		fmt.Sprintf("%.0f %%", median(runs, func(r capacityRun) float64 { return 100 * r[who].leaderShare })),
		fmt.Sprintf("%.2f", median(runs, func(r capacityRun) float64 { return r[who].amplification })),
		machine.mark(machine.String()),
	}
}

func medianAndRange(runs []capacityRun, key func(capacityRun) float64) string {
	var values []float64
	for _, r := range runs {
		values = append(values, key(r))
	}
	return fmt.Sprintf("%.2f (%.2f-%.2f)", median(runs, key), slices.Min(values), slices.Max(values))
}
