package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
)

// quietKey is what the clients watch. It is written at most once, to time a failover.
const quietKey = "/quiet"

// fleet is a number of clients that each stand for an idle process.
type fleet struct {
	Clients    int
	StartEvery time.Duration // between two clients
	Official   bool
	Watch      bool // each client watches quietKey
	Endpoints  []string
	Shims      map[string]string

	CheckInterval time.Duration // Zero is the default.
	Writes        bool          // Each service also makes a Put a second, and its session has a short TTL.
}

// fleetMain opens the clients and keeps them until its input ends. It prints a line when all are ready, and
// another when all watches have delivered an event.
func fleetMain() {
	var f fleet
	if err := json.Unmarshal([]byte(os.Args[1]), &f); err != nil {
		log.Fatal(err)
	}
	var starting errgroup.Group
	var undelivered sync.WaitGroup
	undelivered.Add(f.Clients)
	began := time.Now()
	for i := range f.Clients {
		time.Sleep(time.Until(began.Add(time.Duration(i) * f.StartEvery)))
		starting.Go(func() error { return f.startClient(sync.OnceFunc(undelivered.Done)) })
	}
	if err := starting.Wait(); err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready")
	go func() {
		undelivered.Wait()
		fmt.Println("delivered")
	}()
	io.Copy(io.Discard, os.Stdin)
}

func (f fleet) startClient(delivered func()) error {
	cli, err := f.open()
	if err != nil {
		return err
	}
	if !f.Watch {
		// Opening does not wait for a connection, so only a call shows that the client is ready.
		_, err := cli.Get(context.Background(), quietKey)
		return err
	}
	responses := cli.Watch(context.Background(), quietKey, clientv3.WithCreatedNotify())
	last := <-responses
	go func() {
		for last = range responses {
			if len(last.Events) > 0 {
				delivered()
			}
		}
		log.Fatalf("a watch ended: %v", last.Err())
	}()
	return nil
}

func (f fleet) open() (*clientv3.Client, error) {
	cfg := clientv3.Config{Endpoints: f.Endpoints, Logger: zap.NewNop()}
	if f.Official {
		// A proxy from the environment could not reach members in network namespaces.
		cfg.DialOptions = []grpc.DialOption{grpc.WithNoProxy()}
		return clientv3.New(cfg)
	}
	// Clients with dialers of their own share no prober, like separate processes.
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	return client.New(cfg, client.WithShims(f.Shims), client.WithDialer(dial), client.WithCheckInterval(f.CheckInterval))
}
