package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	// manyWatchesBeat is the interval of writes and of new watches, and so the shortest wait that can be measured.
	manyWatchesBeat = 20 * time.Millisecond
	// manyWatchesTail is how long the measurement goes on after a fault, to include the end of a move.
	manyWatchesTail = 2 * time.Second
)

// watchFault is a fault of the follower that has the watch stream.
type watchFault struct {
	name         string
	lasts        time.Duration
	inject, heal func(*testbed, *cluster.Member) error
}

var (
	stall = &watchFault{"stall", time.Second, freeze, func(_ *testbed, m *cluster.Member) error { return m.Etcd().Thaw() }}
	cut   = &watchFault{"partition", 4 * time.Second, isolate, func(b *testbed, m *cluster.Member) error { return b.SetPeerFault(m, cluster.Fault{}) }}
)

type manyWatchesRow struct {
	watches int
	rtt     time.Duration // It applies once the watches exist, because clientv3 creates one per RTT.
	fault   *watchFault   // Without one, the row measures the creation.
}

func (r manyWatchesRow) String() string {
	if r.fault == nil {
		return fmt.Sprintf("%d watches, no fault", r.watches)
	}
	return fmt.Sprintf("%d watches, %d ms RTT, %s of %.0f s", r.watches, r.rtt.Milliseconds(), r.fault.name, r.fault.lasts.Seconds())
}

var manyWatchesRows = []manyWatchesRow{
	{2_000, 5 * time.Millisecond, stall},
	{10_000, time.Millisecond, stall},
	{10_000, time.Millisecond, cut},
	{watches: 30_000},
}

// watchTimes are the results of one run. Those that its row does not measure are zero.
type watchTimes struct{ creation, silence, blocked time.Duration }

// ManyWatches measures one client with thousands of watches on one stream. The clients take turns, each on a
// new cluster, because the watches of one would use up the CPU of the other.
func ManyWatches(ctx context.Context, c Config) error {
	rows, err := selectRows(c.Only, manyWatchesRows)
	if err != nil || c.Runs == 0 {
		return err
	}
	fmt.Fprintf(c.Out, "Medians of %d runs, %s / %s.\n\n", c.Runs, load.Ours, load.Official)
	printHeader(c.Out, 1, "One stream", "Longest watch silence", "Longest call of Watch", "Time to create all")
	type pair struct{ ours, official watchTimes }
	for _, row := range rows {
		pairs, err := repeat(ctx, c, func(ctx context.Context, dir string) (p pair, err error) {
			if p.ours, err = row.run(ctx, dir, openWithShims); err == nil {
				p.official, err = row.run(ctx, dir, openOfficial)
			}
			return p, err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		cell := func(of func(watchTimes) time.Duration) string {
			ours := median(pairs, func(p pair) time.Duration { return of(p.ours) })
			official := median(pairs, func(p pair) time.Duration { return of(p.official) })
			if ours == 0 {
				return "-"
			}
			return fmt.Sprintf("%.2f s / %.2f s", ours.Seconds(), official.Seconds())
		}
		printRow(c.Out, row.String(),
			cell(func(t watchTimes) time.Duration { return t.silence }),
			cell(func(t watchTimes) time.Duration { return t.blocked }),
			cell(func(t watchTimes) time.Duration { return t.creation }))
	}
	return nil
}

func (r manyWatchesRow) run(ctx context.Context, dir string, open func(*testbed, clientv3.Config) (*clientv3.Client, error)) (watchTimes, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	b, err := startTestbed(ctx, dir, cluster.Config{Shims: 3})
	if err != nil {
		return watchTimes{}, err
	}
	defer b.close()
	cfg := b.ClientConfig()
	if r.fault == nil {
		cfg.Endpoints = b.endpoints // The cost of a relay would hide a part of the difference between the clients.
	}
	for _, m := range b.Members() {
		b.shims[m.Endpoint()] = m.ShimAddress()
	}
	cli, err := open(b, cfg)
	if err != nil {
		return watchTimes{}, err
	}
	defer cli.Close()

	// Watches move in the order of their creation, so the first and the last show both extremes.
	first := cli.Watch(ctx, beatKey, clientv3.WithCreatedNotify())
	victim, leader, err := b.makeFollower(ctx, (<-first).Header.GetMemberId())
	if err != nil {
		return watchTimes{}, err
	}
	began := time.Now()
	for i := range r.watches - 2 {
		cli.Watch(ctx, "/quiet/"+strconv.Itoa(i))
	}
	last := cli.Watch(ctx, beatKey)
	if r.fault == nil {
		return watchTimes{creation: time.Since(began)}, ctx.Err()
	}

	// One direction has the whole delay, because timers of less than a millisecond fire late.
	for _, m := range b.Members() {
		if err := b.network.Set(m.Name, cluster.ClientHost, cluster.Fault{Delay: r.rtt}); err != nil {
			return watchTimes{}, err
		}
	}
	defer startBeats(ctx, leader, manyWatchesBeat)()
	return r.fault.measure(ctx, b, victim, cli, first, last)
}

// makeFollower returns the member with the ID, and another one that it has made the leader.
func (b *testbed) makeFollower(ctx context.Context, id uint64) (follower, leader *cluster.Member, err error) {
	members := b.Members()
	i := slices.IndexFunc(members, func(m *cluster.Member) bool { return m.ID() == id })
	if i < 0 {
		return nil, nil, fmt.Errorf("the watch is on the unknown member %x", id)
	}
	leader = members[(i+1)%len(members)]
	return members[i], leader, b.Transfer(ctx, leader)
}

// measure injects the fault while it times the events of the watches, and the creation of new watches.
func (f *watchFault) measure(ctx context.Context, b *testbed, victim *cluster.Member, cli *clientv3.Client, watches ...clientv3.WatchChan) (watchTimes, error) {
	// A random part keeps the fault out of phase with heartbeats and progress requests.
	lead := time.Second + rand.N(500*time.Millisecond)
	end := time.Now().Add(lead + f.lasts + manyWatchesTail)
	var group errgroup.Group
	silences := make([]time.Duration, len(watches))
	for i, events := range watches {
		group.Go(func() (err error) {
			silences[i], err = longestCall(end, 0, func() error {
				if r := <-events; len(r.Events) == 0 {
					return fmt.Errorf("a watch ended: %w", errors.Join(r.Err(), ctx.Err()))
				}
				return nil
			})
			return err
		})
	}
	var blocked time.Duration
	group.Go(func() (err error) {
		blocked, err = longestCall(end, manyWatchesBeat, func() error {
			cli.Watch(ctx, "/new") // It returns when the member has confirmed the watch.
			return ctx.Err()
		})
		return err
	})
	clock.Sleep(ctx, lead)
	injected := f.inject(b, victim)
	clock.Sleep(ctx, f.lasts)
	err := errors.Join(injected, f.heal(b, victim), group.Wait())
	return watchTimes{silence: slices.Max(silences), blocked: blocked}, err
}

// longestCall repeats a call with pauses until the end, and returns the duration of the slowest.
func longestCall(end time.Time, pause time.Duration, call func() error) (longest time.Duration, err error) {
	for ; err == nil && time.Now().Before(end); time.Sleep(pause) {
		began := time.Now()
		err = call()
		longest = max(longest, time.Since(began))
	}
	return longest, err
}
