package member

import (
	"context"
	"net"
	"net/http"
	"reflect"
	"sync"
	"unsafe"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// This file has etcd's own code serve the client port, on our listener. So a simulated member accepts the same requests
// as a real one: JSON too, and with TLS it serves gRPC through net/http.

//go:linkname newServeCtx go.etcd.io/etcd/server/v3/embed.newServeCtx
func newServeCtx(*zap.Logger) unsafe.Pointer

//go:linkname serveClients go.etcd.io/etcd/server/v3/embed.(*Etcd).serveClients
func serveClients(*embed.Etcd)

// clientPort is the servers on the client port of a member.
type clientPort struct {
	listener net.Listener
	hasTLS   bool
	// servers waits until the member has joined its cluster, or has stopped. In the second case, both results are nil.
	servers func() (*grpc.Server, *http.Server)
	// closeJSON closes the connection on which etcd passes JSON requests to itself.
	closeJSON context.CancelFunc
	running   *sync.WaitGroup
}

// serveClientPort does what embed.StartEtcd does for a client URL.
func (m *member) serveClientPort(lis net.Listener) *clientPort {
	e := &embed.Etcd{Server: m.server}
	cfg := field[embed.Config](e, "cfg")
	*cfg = *m.flags
	// These run before etcd's chain of interceptors, so they also count the calls that it refuses, as a real member does.
	cfg.GRPCAdditionalServerOptions = []grpc.ServerOption{
		grpc.UnaryInterceptor(m.metrics.calls.UnaryServerInterceptor()),
		grpc.StreamInterceptor(m.metrics.calls.StreamServerInterceptor()),
	}
	// etcd would log the orderly end of each server as an error, and send it on a channel unless stopc is closed.
	*field[*zap.Logger](cfg, "logger"), *field[*sync.RWMutex](cfg, "loggerMu") = zap.NewNop().WithOptions(panicsOnFatal), new(sync.RWMutex)
	stopped := make(chan struct{})
	close(stopped)
	*field[chan struct{}](e, "stopc") = stopped

	ports := fieldValue(e, "sctxs")
	port := reflect.NewAt(ports.Type().Elem().Elem(), newServeCtx(m.server.Logger()))
	ports.Set(reflect.MakeMap(ports.Type()))
	ports.SetMapIndex(reflect.ValueOf(lis.Addr().String()), port)
	state, hasTLS := port.Interface(), m.flags.ListenClientUrls[0].Scheme == "https"
	servers := sync.OnceValues(func() (*grpc.Server, *http.Server) {
		started, isServing := fieldValue(state, "serversC").Recv()
		if !isServing {
			return nil, nil
		}
		return *field[*grpc.Server](started.Interface(), "grpc"), *field[*http.Server](started.Interface(), "http")
	})
	*field[net.Listener](state, "l") = &preparedListener{Listener: lis, prepare: func() {
		_, requests := servers()
		takeMetadataHeaders(requests)
	}}
	*field[string](state, "addr") = lis.Addr().String()
	*field[bool](state, "secure"), *field[bool](state, "insecure") = hasTLS, !hasTLS
	serveClients(e)

	return &clientPort{
		listener: lis, hasTLS: hasTLS, closeJSON: *field[context.CancelFunc](state, "cancel"), running: field[sync.WaitGroup](e, "wg"),
		servers: servers,
	}
}

// drain returns when the calls without TLS have ended. etcd cannot drain those that net/http serves.
func (p *clientPort) drain() {
	if calls, _ := p.servers(); calls != nil && !p.hasTLS {
		calls.GracefulStop()
	}
}

// close ends all connections. The member must have joined its cluster, or have stopped.
func (p *clientPort) close() {
	p.listener.Close()
	if calls, requests := p.servers(); calls != nil {
		requests.Close()
		calls.Stop()
		closeLockClient(calls)
	}
	p.closeJSON()
	p.running.Wait()
}

// closeLockClient ends the client with which etcd runs its lock and election RPCs. etcd leaves the goroutines of that
// client to the end of its process.
func closeLockClient(calls *grpc.Server) {
	service := fieldValue(calls, "services").MapIndex(reflect.ValueOf(v3lockpb.Lock_ServiceDesc.ServiceName))
	client := *field[*clientv3.Client](fieldValue(service.Interface(), "serviceImpl").Interface(), "c")
	client.Lease.Close()
	go client.Close() // It never returns if a watch was refused in the instant in which its stream ended.
}
