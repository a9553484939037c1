package bench

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// contender is one way to connect an application to etcd.
type contender struct {
	name    string
	needs   string // a program that must be installed
	retries bool   // see workload
	proxy   func(context.Context, *testbed) (*cluster.Process, string, error)
	open    func(*testbed, clientv3.Config) (*clientv3.Client, error)
}

var contenders = []contender{
	{name: load.Official, open: openOfficial},
	{name: load.Official + ", tuned", open: openWithKeepalive, retries: true},
	{name: load.Official + " behind HAProxy", open: openOfficial, proxy: startHAProxy, needs: "haproxy"},
	{name: load.Official + " behind the gateway", open: openOfficial, proxy: startGateway},
	{name: load.Official + " behind the gateway with --grpc", open: openOfficial, proxy: startGRPCGateway},
	{name: load.Ours + " without shims", open: openWithoutShims},
	{name: load.Ours + " with shims", open: openWithShims},
}

func (c contender) connect(ctx context.Context, b *testbed) (cli *clientv3.Client, disconnect func(), err error) {
	cfg := clientv3.Config{Endpoints: b.endpoints, Logger: zap.NewNop()}
	stopProxy := func() {}
	if c.proxy != nil {
		proxy, address, err := c.proxy(ctx, b)
		if err != nil {
			return nil, nil, err
		}
		cfg.Endpoints, stopProxy = []string{address}, proxy.Kill
	}
	if cli, err = c.open(b, cfg); err != nil {
		stopProxy()
		return nil, nil, err
	}
	return cli, func() { cli.Close(); stopProxy() }, nil
}

func openOfficial(_ *testbed, cfg clientv3.Config) (*clientv3.Client, error) {
	return clientv3.New(cfg)
}

func openWithKeepalive(_ *testbed, cfg clientv3.Config) (*clientv3.Client, error) {
	cfg.DialKeepAliveTime = 10 * time.Second // gRPC allows no shorter interval.
	cfg.DialKeepAliveTimeout = time.Second
	return clientv3.New(cfg)
}

// openWithoutShims does not find the testbed's shims, because they do not listen on the default port.
func openWithoutShims(_ *testbed, cfg clientv3.Config) (*clientv3.Client, error) {
	return client.New(cfg)
}

func openWithShims(b *testbed, cfg clientv3.Config) (*clientv3.Client, error) {
	return client.New(cfg, client.WithShims(b.shims))
}

func startGateway(ctx context.Context, b *testbed) (*cluster.Process, string, error) {
	return cluster.Gateway(ctx, b.network, "gateway", "shim", b.endpoints, filepath.Join(b.dir, "gateway.log"), string(relayGateway), "--prefer", "first")
}

func startGRPCGateway(ctx context.Context, b *testbed) (*cluster.Process, string, error) {
	return cluster.Gateway(ctx, b.network, "grpc-gateway", "shim", b.endpoints, filepath.Join(b.dir, "grpc-gateway.log"), string(grpcGateway))
}

// haproxyConfig makes HAProxy close a member's sessions after two failed checks of /health. It prefers the first
// member, so that its client starts on the faulty one. With TLS, the checks would also need check-ssl, ca-file and crt.
const haproxyConfig = `listen etcd
    bind %s
    mode tcp
    balance first
    timeout connect 1s
    timeout client 1h
    timeout server 1h
    option httpchk GET /health?exclude=NOSPACE
    default-server check inter 500ms fall 2 rise 2 on-marked-down shutdown-sessions
`

func startHAProxy(_ context.Context, b *testbed) (*cluster.Process, string, error) {
	address, err := b.network.Listen("haproxy", cluster.GatewayPort)
	if err != nil {
		return nil, "", err
	}
	config := fmt.Appendf(nil, haproxyConfig, address)
	for i, endpoint := range b.endpoints {
		config = fmt.Appendf(config, "    server m%d %s\n", i+1, endpoint)
	}
	file := filepath.Join(b.dir, "haproxy.cfg")
	if err := os.WriteFile(file, config, 0o644); err != nil {
		return nil, "", err
	}
	p, err := cluster.Spawn(exec.Command("haproxy", "-db", "-f", file), filepath.Join(b.dir, "haproxy.log"))
	return p, address, err
}
