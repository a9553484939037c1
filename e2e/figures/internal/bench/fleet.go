package bench

import (
	"context"
	"net"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
)

// quietKey is what the clients watch. It is written only to time a failover.
const quietKey = "/quiet"

// fleet is a number of clients that each stand for a process.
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
