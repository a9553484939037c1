package bench

import (
	"context"
	"net"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// maxIdleJSONConns is above the concurrency of every row, so that no call pays for a new connection.
const maxIdleJSONConns = 1024

// connectJSON puts the official client's API on top of etcd's JSON API.
func connectJSON(address string) routeClient {
	conn := &jsonConn{address: address, idle: make(chan *wire.Client, maxIdleJSONConns)}
	// HTTP/1.1 carries a stream in both directions only on a connection that is closed after it.
	conn.streams = conn.newClient(wire.ConnectionPerCall)
	cli := clientv3.NewCtxClient(context.Background(), clientv3.WithZapLogger(zap.NewNop()))
	c := routeClient{Client: cli, conn: conn, owner: conn}
	const firstRenewalTimeout = 5 * time.Second
	cli.KV = clientv3.NewKVFromKVClient(pb.NewKVClient(conn), cli)
	cli.Lease = clientv3.NewLeaseFromLeaseClient(pb.NewLeaseClient(conn), cli, firstRenewalTimeout)
	cli.Maintenance = clientv3.NewMaintenanceFromMaintenanceClient(pb.NewMaintenanceClient(conn), cli)
	cli.Watcher = c.newWatcher()
	return c
}

// jsonConn is a pool of HTTP/1.1 connections. One [wire.Client] keeps only two idle ones, so each concurrent call
// borrows a client.
type jsonConn struct {
	address string
	idle    chan *wire.Client
	streams *wire.Client
}

func (c *jsonConn) newClient(connections wire.Connections) *wire.Client {
	habits := wire.Habits{API: wire.JSON, Version: wire.HTTP11, Connections: connections, StatedLength: wire.LengthOfUnaryCalls}
	return wire.New(habits, c.address, nil, dialTCP)
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// Invoke implements grpc.ClientConnInterface, which takes no narrower types.
func (c *jsonConn) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	var borrowed *wire.Client
	select {
	case borrowed = <-c.idle:
	default:
		borrowed = c.newClient(wire.OneConnection)
	}
	defer func() { c.idle <- borrowed }()
	return borrowed.Invoke(ctx, method, request, response, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (c *jsonConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.streams.NewStream(ctx, desc, method, opts...)
}

// Close must be called after the last call has returned.
func (c *jsonConn) Close() error {
	for len(c.idle) > 0 {
		(<-c.idle).Close()
	}
	return c.streams.Close()
}
