package bench

import (
	"context"
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
)

// routeName is a way from an application to the members.
type routeName string

const (
	directRoute    routeName = "direct"
	libraryRoute   routeName = "library"
	gatewayRoute   routeName = "gateway"
	jsonRoute      routeName = "gateway JSON"
	grpcProxyRoute routeName = "grpc-proxy"
)

// routeProxies has the proxy of each route that needs one. The two APIs have a gateway each, so that neither pays for
// the garbage of the other.
var routeProxies = map[routeName]proxyKind{gatewayRoute: callGateway, jsonRoute: callGateway, grpcProxyRoute: grpcProxy}

// route is what an app needs to know to use a [routeName].
type route struct {
	Name      routeName
	Endpoints []string
	ProxyPID  int    // zero if there is no proxy
	Pprof     string // the host:port of the gateway's profiles, if it serves them
}

// openRoute starts the route's proxy, if it has one, and returns the function that stops it.
func (b *testbed) openRoute(ctx context.Context, name routeName, withPprof bool) (r route, stop func(), err error) {
	r = route{Name: name, Endpoints: b.endpoints}
	kind, hasProxy := routeProxies[name]
	if !hasProxy {
		return r, func() {}, nil
	}
	var flags []string
	if withPprof && name != grpcProxyRoute {
		if r.Pprof, err = b.network.Listen(string(name), gatewayMetricsPort); err != nil {
			return r, nil, err
		}
		flags = []string{"--enable-pprof", "--metrics-listen", r.Pprof}
	}
	p, err := b.startProxy(ctx, kind, flags...)
	if err != nil {
		return r, nil, err
	}
	r.Endpoints = []string{p.address}
	r.ProxyPID = p.Pid()
	return r, p.Kill, nil
}

// routeClient has the same API on every route, so that each feature is written once.
type routeClient struct {
	*clientv3.Client
	conn  grpc.ClientConnInterface // for etcd's generated stubs
	owner io.Closer
}

func (r route) connect() (routeClient, error) {
	if r.Name == jsonRoute {
		return connectJSON(r.Endpoints[0]), nil
	}
	cfg := clientv3.Config{Endpoints: r.Endpoints, Logger: zap.NewNop()}
	var cli *clientv3.Client
	var err error
	if r.Name == libraryRoute {
		cli, err = client.New(cfg)
	} else {
		cli, err = clientv3.New(cfg)
	}
	if err != nil {
		return routeClient{}, fmt.Errorf("connect: %w", err)
	}
	return routeClient{Client: cli, conn: cli.ActiveConnection(), owner: cli}, nil
}

// Close ends the client's calls and connections.
func (c routeClient) Close() error { return c.owner.Close() }

// newWatcher returns a watcher with a stream of its own.
func (c routeClient) newWatcher() clientv3.Watcher {
	return clientv3.NewWatchFromWatchClient(pb.NewWatchClient(c.conn), c.Client)
}
