package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// proxyKind is a program that stands between clients and the members.
type proxyKind struct {
	name    string
	role    string // for [cluster.Role]
	command []string
}

var (
	callGateway = proxyKind{name: "`gateway --grpc`", role: "shim", command: []string{"gateway", string(grpcGateway)}}
	tcpRelay    = proxyKind{name: "TCP relay", role: "shim", command: []string{"gateway", string(relayGateway)}}
	grpcProxy   = proxyKind{name: "`etcd grpc-proxy`", role: "etcd", command: []string{"grpc-proxy", "start"}}
	etcdGateway = proxyKind{name: "`etcd gateway`", role: "etcd", command: []string{"gateway", "start"}}
)

// proxy is a running [proxyKind].
type proxy struct {
	*cluster.Process
	address string // for clients
}

// startProxy gives the proxy the endpoints of all members, which every kind takes as one list with commas.
func (b *testbed) startProxy(ctx context.Context, kind proxyKind, flags ...string) (proxy, error) {
	dir, err := os.MkdirTemp(b.dir, "proxy-")
	if err != nil {
		return proxy{}, err
	}
	host := filepath.Base(dir)
	address, err := b.network.Listen(host, cluster.GatewayPort)
	if err != nil {
		return proxy{}, err
	}
	addresses := []string{"--listen-addr", address, "--endpoints", strings.Join(b.endpoints, ",")}
	cmd, err := cluster.Role(b.network, host, kind.role, slices.Concat(kind.command, addresses, flags)...)
	if err != nil {
		return proxy{}, err
	}
	cmd.Env = slices.DeleteFunc(cmd.Env, tunesGarbageCollector)
	cmd.Dir = dir // grpc-proxy keeps its data in the working directory.
	process, err := cluster.Spawn(cmd, filepath.Join(dir, "log"))
	if err != nil {
		return proxy{}, err
	}
	if !awaitListener(ctx, address) {
		process.Kill()
		return proxy{}, fmt.Errorf("%s does not listen: %s", kind.name, process.Output())
	}
	return proxy{process, address}, nil
}

// tunesGarbageCollector reports whether an inherited variable would keep a proxy from running with its defaults.
func tunesGarbageCollector(variable string) bool {
	return strings.HasPrefix(variable, "GOGC=") || strings.HasPrefix(variable, "GOMEMLIMIT=")
}

func officialClient(endpoints ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
}
