package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/load"
)

const (
	loneWritePause = 50 * time.Millisecond
	// loneWrites is how many Puts of each client make up one run. It is a multiple of three, so that the official
	// client's round robin uses all members alike.
	loneWrites = 12
)

type loneWriteRow struct {
	fsync bool
	rtt   time.Duration // between the client and each member
}

func (r loneWriteRow) String() string {
	if r.fsync {
		return fmt.Sprintf("%d ms, fsync on", r.rtt.Milliseconds())
	}
	return fmt.Sprintf("%d ms, fsync off", r.rtt.Milliseconds())
}

// latencies are the medians of one run.
type latencies struct{ ours, official time.Duration }

func (l latencies) ratio() float64 { return float64(l.ours) / float64(l.official) }

// LoneWrite compares the latency of a single Put after a pause.
func LoneWrite(ctx context.Context, c Config) error {
	var rows []loneWriteRow
	for _, fsync := range []bool{false, true} {
		for _, rtt := range []time.Duration{0, 10 * time.Millisecond, 40 * time.Millisecond} {
			rows = append(rows, loneWriteRow{fsync, rtt})
		}
	}
	rows, err := selectRows(c.Only, rows)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "One Put after a pause of %v or more: the run with the median ratio among %d, each the median of %d Puts.\n\n", loneWritePause, c.Runs, loneWrites)
	printHeader(c.Out, 1, "Client RTT", load.Ours, load.Official, "Ratio")
	for _, row := range rows {
		runs, err := row.measure(ctx, c)
		if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		l := medianBy(runs, latencies.ratio)
		printRow(c.Out, row.String(), fmt.Sprintf("%.2f ms", 1000*l.ours.Seconds()), fmt.Sprintf("%.2f ms", 1000*l.official.Seconds()), fmt.Sprintf("%.2f", l.ratio()))
	}
	return nil
}

func (r loneWriteRow) measure(ctx context.Context, c Config) ([]latencies, error) {
	b, err := startTestbed(ctx, c.Dir, cluster.Config{EtcdFlags: []string{fmt.Sprint("--unsafe-no-fsync=", !r.fsync)}})
	if err != nil {
		return nil, err
	}
	defer b.close()
	for _, m := range b.Members() {
		if err := b.SetClientFault(m, cluster.Fault{Delay: r.rtt / 2}); err != nil {
			return nil, err
		}
	}
	cfg := b.ClientConfig()
	if r.rtt == 0 {
		cfg.Endpoints = b.endpoints // The relays would add a latency of their own.
	}
	ours, err := openWithoutShims(b, cfg)
	if err != nil {
		return nil, err
	}
	defer ours.Close()
	official, err := openOfficial(b, cfg)
	if err != nil {
		return nil, err
	}
	defer official.Close()
	// The first Puts pay for the connections and for finding the leader.
	if _, err := alternateLoneWrites(ctx, 3, ours, official); err != nil {
		return nil, err
	}
	runs := make([]latencies, c.Runs)
	for i := range runs {
		if runs[i], err = alternateLoneWrites(ctx, loneWrites, ours, official); err != nil {
			return nil, err
		}
	}
	return runs, nil
}

func alternateLoneWrites(ctx context.Context, n int, ours, official *clientv3.Client) (latencies, error) {
	pairs := make([]latencies, n)
	for i := range pairs {
		var err error
		if pairs[i].ours, err = timeLoneWrite(ctx, ours); err != nil {
			return latencies{}, err
		}
		if pairs[i].official, err = timeLoneWrite(ctx, official); err != nil {
			return latencies{}, err
		}
	}
	return latencies{
		ours:     median(pairs, func(l latencies) time.Duration { return l.ours }),
		official: median(pairs, func(l latencies) time.Duration { return l.official }),
	}, nil
}

func timeLoneWrite(ctx context.Context, cli *clientv3.Client) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	op := clientv3.OpPut(fmt.Sprint("/lone/", rand.IntN(1000)), value)
	clock.Sleep(ctx, loneWritePause)
	began := time.Now()
	_, err := cli.Do(ctx, op)
	return time.Since(began), err
}
