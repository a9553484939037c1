package client_test

import (
	"context"
	"fmt"
	"net"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/client"
)

// etcd's package kubernetes creates its client itself, so failover comes in through the dial options.
func ExampleDialOptions_kubernetes() {
	endpoint, stop := etcd()
	defer stop()
	cli, err := kubernetes.New(clientv3.Config{Endpoints: []string{endpoint}, DialOptions: client.DialOptions()})
	if err != nil {
		panic(err)
	}
	defer cli.Close()

	put, err := cli.Kubernetes.OptimisticPut(context.Background(), "/registry/pods/a", []byte("pod"), 0, kubernetes.PutOptions{})
	fmt.Println(put.Succeeded, err)
	// Output: true <nil>
}

// etcd's resolver for gRPC watches a key prefix, and that watch fails over like any other. The connection
// to your own service needs no option of this package.
func ExampleNew_resolver() {
	endpoint, stop := etcd()
	defer stop()
	address, stopService := ownService()
	defer stopService()
	cli, err := client.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer cli.Close()

	ctx := context.Background()
	registry, err := endpoints.NewManager(cli, "orders")
	if err != nil {
		panic(err)
	}
	if err := registry.AddEndpoint(ctx, "orders/1", endpoints.Endpoint{Addr: address}); err != nil {
		panic(err)
	}

	names, err := resolver.NewBuilder(cli)
	if err != nil {
		panic(err)
	}
	conn, err := grpc.NewClient("etcd:///orders", grpc.WithResolvers(names), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	resp, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	fmt.Println(resp.GetStatus(), err)
	// Output: SERVING <nil>
}

// ownService starts a gRPC server that stands for one of yours.
func ownService() (address string, stop func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	server := grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	return listener.Addr().String(), server.Stop
}
