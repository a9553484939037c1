package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Speed compares our client with the official one on a healthy cluster.
func Speed(ctx context.Context, c Config) error { return compareSpeed(ctx, c, load.Ours) }

// Noise compares two official clients in the same way. Its distance from 1.00 is the error of [Speed].
func Noise(ctx context.Context, c Config) error { return compareSpeed(ctx, c, load.Official) }

func callsOf(subject string) []callKind {
	if subject == load.Ours {
		return []callKind{get, serializableGet, nearestGet, put, txn, fanOut}
	}
	return []callKind{get, serializableGet, put, txn, fanOut}
}

type speedRow struct {
	RTT  time.Duration // between members
	Call callKind
}

func (r speedRow) String() string { return fmt.Sprintf("%d ms %s", r.RTT.Milliseconds(), r.Call) }

func compareSpeed(ctx context.Context, c Config, subject string) error {
	if c.Runs < 1 {
		return fmt.Errorf("--runs %d: want at least 1", c.Runs)
	}
	var rows []speedRow
	for _, rtt := range []time.Duration{0, 2 * time.Millisecond, 20 * time.Millisecond} {
		for _, call := range callsOf(subject) {
			rows = append(rows, speedRow{rtt, call})
		}
	}
	rows, err := selectRows(c.Only, rows)
	if err != nil {
		return err
	}
	b, err := startTestbed(ctx, c.Dir, cluster.Config{})
	if err != nil {
		return err
	}
	defer b.close()
	fmt.Fprintf(c.Out, "Ratios of %s to %s in %d pairs of turns: median call rate (lowest-highest), median p99 latency, median CPU time of the caller's process per call.\n\n", subject, load.Official, c.Runs)
	printHeader(c.Out, 2, "RTT", "Call", "1 concurrent", "64 concurrent", "1,000 concurrent")
	for len(rows) > 0 {
		// The rows of one RTT share a process and its clients.
		app := speedApp{Subject: subject, RTT: rows[0].RTT, Runs: c.Runs}
		for ; len(rows) > 0 && rows[0].RTT == app.RTT; rows = rows[1:] {
			app.Calls = append(app.Calls, rows[0].Call)
		}
		if app.Endpoints, err = place(ctx, b.network, b.Cluster, app.RTT); err != nil {
			return err
		}
		if err := b.runApp(ctx, c.Out, app); err != nil {
			return err
		}
	}
	return nil
}

// place moves the members apart by a round trip, and returns how an application beside a follower reaches them.
func place(ctx context.Context, n cluster.Network, c *cluster.Cluster, apart time.Duration) (endpoints []string, err error) {
	followers, err := c.Followers(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range c.Members() {
		for _, o := range c.Members() {
			if m != o {
				if err := n.Set(m.Name, o.Name, cluster.Fault{Delay: apart / 2}); err != nil {
					return nil, err
				}
			}
		}
		endpoint, err := n.Listen(m.Name, cluster.ClientPort)
		if apart > 0 {
			endpoint, err = n.Dial(followers[0].Name, m.Name, cluster.ClientPort)
		}
		if err != nil {
			return nil, err
		}
		endpoints = append(endpoints, endpoint)
	}
	return endpoints, nil
}
