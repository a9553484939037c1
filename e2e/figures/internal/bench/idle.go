package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	// costWindow is the time over which CPU and requests are averaged. A shorter one could fall between two checks of
	// the unused members.
	costWindow = 20 * time.Second
	// surveyPeriod is the time over which the clients of a fleet spread their first survey of the endpoints.
	surveyPeriod = time.Minute
	// requestSlack allows for the shims' own checks at the edges of the window.
	requestSlack = 100
	elections    = 5
)

// shimCount is the number of members that have a shim: none or all three.
type shimCount int

func (n shimCount) String() string {
	if n == 0 {
		return "without shims"
	}
	return "with shims"
}

// Idle measures what idle clients cost the members. It returns an error if clients that have shims send
// requests to etcd, or eject a member during an election.
func Idle(ctx context.Context, c Config) error {
	setups, err := selectRows(c.Only, []shimCount{0, 3})
	if err != nil {
		return err
	}
	printHeader(c.Out, 1, "Cluster", "Idle client processes", "Requests a second", "CPU of members and shims", "Extra requests in 5 elections", "Ejections")
	for _, shims := range setups {
		if err := idleRows(ctx, c, shims); err != nil {
			return err
		}
	}
	return nil
}

func idleRows(ctx context.Context, c Config, shims shimCount) error {
	b, err := startTestbed(ctx, c.Dir, cluster.Config{Shims: int(shims)})
	if err != nil {
		return err
	}
	defer b.close()
	var noClients idleCost
	var violations []error
	for _, clients := range slices.Compact([]int{0, 1, max(1, c.Clients/10), c.Clients}) {
		cost, err := b.idleCost(ctx, fleet{Clients: clients, StartEvery: c.startEvery()}, shims)
		if err != nil {
			return err
		}
		if clients == 0 {
			noClients = cost
		}
		steady := cost.steady
		cells := []string{shims.String(), fmt.Sprint(clients), steady.perSecond(steady.requests), steady.ofACore(steady.etcdCPU + steady.shimCPU)}
		if shims == 0 {
			printRow(c.Out, append(cells, "-", "-")...)
			continue
		}
		extra := cost.elections.requests - noClients.elections.requests
		printRow(c.Out, append(cells, fmt.Sprint(extra), fmt.Sprint(cost.elections.ejections))...)
		if max(extra, steady.requests-noClients.steady.requests) >= requestSlack || cost.elections.ejections > 0 {
			violations = append(violations, fmt.Errorf("%d idle clients with shims sent requests to etcd or ejected a member", clients))
		}
	}
	return errors.Join(violations...)
}

// idleCost is the effort in one window without elections and, with shims, in one with elections.
type idleCost struct{ steady, elections effort }

func (b *testbed) idleCost(ctx context.Context, clients fleet, shims shimCount) (cost idleCost, err error) {
	members := b.Members()
	if err := b.Transfer(ctx, members[0]); err != nil {
		return cost, err
	}
	p, err := b.startFleet(ctx, "", clients)
	if err != nil {
		return cost, err
	}
	defer p.kill()
	if clients.Clients > 1 {
		clock.Sleep(ctx, surveyPeriod) // The first survey is a cost of starting, not of being idle.
	}
	cost.steady, err = b.effortInWindow(ctx, p)
	if err != nil || shims == 0 {
		return cost, err
	}
	cost.elections, err = b.effortDuring(ctx, p, func() error {
		for i := range elections {
			if err := b.Transfer(ctx, members[(i+1)%len(members)]); err != nil {
				return err
			}
			clock.Sleep(ctx, costWindow/elections)
		}
		return ctx.Err()
	})
	return cost, err
}
