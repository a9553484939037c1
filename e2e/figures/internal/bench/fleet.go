package bench

// buildBaseline also compiles this file alone against an older checkout. It may therefore use nothing from
// the rest of this package, and only released API.

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/client"
)

// fleet is one process that stands for many idle client processes.
type fleet struct {
	Clients   int
	Official  bool
	Watch     bool // each client watches a key that never changes
	Endpoints []string
	Shims     map[string]string
}

// fleetMain opens the clients, prints a line when all are ready, and keeps them until its input ends.
func fleetMain() {
	var f fleet
	if err := json.Unmarshal([]byte(os.Args[1]), &f); err != nil {
		log.Fatal(err)
	}
	// Few clients start at once. Otherwise their first checks saturate this process, time out and are repeated.
	var starting errgroup.Group
	starting.SetLimit(20)
	for i := range f.Clients {
		starting.Go(func() error { return f.startClient(fmt.Sprint("/quiet/", i)) })
		time.Sleep(20 * time.Millisecond)
	}
	if err := starting.Wait(); err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready")
	io.Copy(io.Discard, os.Stdin)
}

func (f fleet) startClient(key string) error {
	cli, err := f.open()
	if err != nil {
		return err
	}
	if !f.Watch {
		// Opening does not wait for a connection, so without a call the limit on starts would have no effect.
		_, err := cli.Get(context.Background(), key)
		return err
	}
	responses := cli.Watch(context.Background(), key, clientv3.WithCreatedNotify())
	last := <-responses
	go func() {
		for last = range responses {
		}
		log.Fatalf("the watch of %s ended: %v", key, last.Err())
	}()
	return nil
}

func (f fleet) open() (*clientv3.Client, error) {
	cfg := clientv3.Config{Endpoints: f.Endpoints, Logger: zap.NewNop()}
	if f.Official {
		return clientv3.New(cfg)
	}
	// Clients with dialers of their own share no prober, like separate processes.
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	return client.New(cfg, client.WithShims(f.Shims), client.WithDialer(dial))
}
