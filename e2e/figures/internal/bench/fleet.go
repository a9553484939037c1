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
	ready := make(chan struct{}, f.Clients)
	for i := range f.Clients {
		go f.runClient(fmt.Sprint("/quiet/", i), ready)
		time.Sleep(5 * time.Millisecond)
	}
	for range f.Clients {
		<-ready
	}
	fmt.Println("ready")
	io.Copy(io.Discard, os.Stdin)
}

func (f fleet) runClient(key string, ready chan<- struct{}) {
	cli, err := f.open()
	if err != nil {
		log.Fatal(err)
	}
	if !f.Watch {
		ready <- struct{}{}
		return
	}
	responses := cli.Watch(context.Background(), key, clientv3.WithCreatedNotify())
	last := <-responses
	ready <- struct{}{}
	for last = range responses {
	}
	log.Fatalf("the watch of %s ended: %v", key, last.Err())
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
