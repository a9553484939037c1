package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// oneCallClients is how many clients of each kind make up one run. They take turns.
const oneCallClients = 21

type oneCallRow struct{ password, hostDown bool }

func (r oneCallRow) String() string {
	if r.hostDown {
		return "a password, and one host down"
	}
	if r.password {
		return "a password"
	}
	return "no password"
}

// lifetime is what a client needs from its creation to the answer to its only call.
type lifetime struct {
	took  time.Duration
	dials int32
}

// OneCall measures clients that live for one Put, like a command. It returns an error if ours opens more than
// twice the connections of the official client, or takes more than twice as long with a host down.
func OneCall(ctx context.Context, c Config) error {
	rows, err := selectRows(c.Only, []oneCallRow{{}, {password: true}, {password: true, hostDown: true}})
	if err != nil || c.Runs == 0 {
		return err
	}
	fmt.Fprintf(c.Out, "Medians of %d clients, %s / %s.\n\n", c.Runs*oneCallClients, load.Ours, load.Official)
	printHeader(c.Out, 1, "One Put with", "Time", "Connections")
	var violations []error
	for _, row := range rows {
		ours, official, err := row.measure(ctx, c)
		if err != nil {
			return fmt.Errorf("%s: %w", row, err)
		}
		printRow(c.Out, row.String(), fmt.Sprintf("%.1f ms / %.1f ms", 1000*ours.took.Seconds(), 1000*official.took.Seconds()),
			fmt.Sprintf("%d / %d", ours.dials, official.dials))
		if ours.dials > 2*official.dials || row.hostDown && ours.took > 2*official.took {
			violations = append(violations, fmt.Errorf("%s: more than twice the official client's cost", row))
		}
	}
	return errors.Join(violations...)
}

func (r oneCallRow) measure(ctx context.Context, c Config) (ours, official lifetime, err error) {
	b, err := startTestbed(ctx, c.Dir, cluster.Config{Auth: r.password, EtcdFlags: []string{"--bcrypt-cost=4"}})
	if err != nil {
		return ours, official, err
	}
	defer b.close()
	if err := b.Transfer(ctx, b.Members()[0]); err != nil {
		return ours, official, err
	}
	var allOurs, allOfficial []lifetime
	for range c.Runs * oneCallClients {
		if ours, err = r.live(ctx, b, openWithoutShims); err == nil {
			official, err = r.live(ctx, b, openOfficial)
		}
		if err != nil {
			return ours, official, err
		}
		allOurs, allOfficial = append(allOurs, ours), append(allOfficial, official)
	}
	return medianLifetime(allOurs), medianLifetime(allOfficial), nil
}

func medianLifetime(all []lifetime) lifetime {
	return lifetime{median(all, func(l lifetime) time.Duration { return l.took }), median(all, func(l lifetime) int32 { return l.dials })}
}

// live runs one client. The host that is down is a follower's, and a dial to it hangs.
func (r oneCallRow) live(ctx context.Context, b *testbed, open func(*testbed, clientv3.Config) (*clientv3.Client, error)) (lifetime, error) {
	var dials atomic.Int32
	cfg := b.ClientConfig()
	cfg.Endpoints = b.endpoints
	cfg.DialOptions = append(cfg.DialOptions, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		dials.Add(1)
		if r.hostDown && strings.HasSuffix(b.endpoints[2], address) {
			<-ctx.Done()
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}))
	began := time.Now()
	cli, err := open(b, cfg)
	if err != nil {
		return lifetime{}, err
	}
	_, err = cli.Put(ctx, beatKey, "")
	took := time.Since(began)
	cli.Close()
	clock.Sleep(ctx, 20*time.Millisecond) // The next client must not pay for the end of this one.
	return lifetime{took, dials.Load()}, err
}
