package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// idleRowName selects the table of idle clients with --only.
const idleRowName = "idle connections"

// watchers is the number of idle clients.
const watchers = 1000

func printIdleMemory(ctx context.Context, c Config) error {
	b, err := startTestbed(ctx, c.Dir, cluster.Config{})
	if err != nil {
		return err
	}
	defer b.close()
	fmt.Fprintf(c.Out, "Resident memory with %d clients, each with a connection and a watch, in one run. The program file includes etcd here.\n\n", watchers)
	printHeader(c.Out, 1, "Proxy", "Resident", "Without the program file", "Added by each client")
	for _, kind := range []proxyKind{callGateway, grpcProxy, tcpRelay, etcdGateway} {
		if err := b.printIdleRow(ctx, c.Out, kind); err != nil {
			return fmt.Errorf("%s, through %s: %w", idleRowName, kind.name, err)
		}
	}
	return nil
}

// printIdleRow measures a new proxy after events have reached all its clients.
func (b *testbed) printIdleRow(ctx context.Context, out io.Writer, kind proxyKind) error {
	const key, events = "/watched", 20
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	p, err := b.startProxy(ctx, kind)
	if err != nil {
		return err
	}
	defer p.Kill()
	withoutClients, err := anonymousRSS.of(p.Process)
	if err != nil {
		return err
	}
	watches := make([]clientv3.WatchChan, watchers)
	var opening errgroup.Group
	opening.SetLimit(concurrentDials)
	for i := range watches {
		cli, err := officialClient(p.address)
		if err != nil {
			return errors.Join(err, opening.Wait())
		}
		defer cli.Close()
		opening.Go(func() (err error) {
			watches[i], err = openWatch(ctx, cli, key)
			return err
		})
	}
	if err := opening.Wait(); err != nil {
		return err
	}
	for range events {
		written, err := b.Members()[0].Client().Put(ctx, key, value)
		if err != nil {
			return err
		}
		for _, watch := range watches {
			if err := receiveEvents(watch, 1, written.Header.Revision); err != nil {
				return err
			}
		}
	}
	resident, err := currentRSS.of(p.Process)
	if err != nil {
		return err
	}
	anonymous, err := anonymousRSS.of(p.Process)
	if err != nil {
		return err
	}
	printRow(out, kind.name, resident.String(), anonymous.String(), ((anonymous - withoutClients) / watchers).String())
	return nil
}
