package gateway_test

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/client/gateway"
)

// This example runs a gateway in gRPC mode, and uses etcd through it with the official client.
func ExampleRun() {
	member, stopEtcd := startEtcd()
	defer stopEtcd()

	config := gateway.Config{
		ListenAddr: freeAddress(),    // Use a fixed address in your program, such as "127.0.0.1:23790".
		Endpoints:  []string{member}, // List every member. With only one, the gateway cannot fail over.
		GRPC:       &gateway.GRPCConfig{AdvertiseClientURL: "auto"},
	}
	ctx, stopGateway := context.WithCancel(context.Background())
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return gateway.Run(ctx, config) })
	tasks.Go(func() error {
		defer stopGateway()
		return putAndGet(ctx, config.ListenAddr)
	})
	if err := tasks.Wait(); err != nil {
		fmt.Println(err)
	}
	// Output: greeting = hello
}

// putAndGet is an ordinary etcd client. Its first call waits until the gateway listens.
func putAndGet(ctx context.Context, endpoint string) error {
	cli, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		return err
	}
	defer cli.Close()
	if _, err := cli.Put(ctx, "greeting", "hello"); err != nil {
		return err
	}
	resp, err := cli.Get(ctx, "greeting")
	if err != nil {
		return err
	}
	for _, kv := range resp.Kvs {
		fmt.Printf("%s = %s\n", kv.Key, kv.Value)
	}
	return nil
}

// startEtcd starts a temporary member, which stands in for your cluster.
func startEtcd() (address string, stop func()) {
	dir, err := os.MkdirTemp("", "etcd")
	if err != nil {
		panic(err)
	}
	cfg := embed.NewConfig()
	cfg.Dir, cfg.LogLevel, cfg.UnsafeNoFsync = dir, "panic", true
	anyPort := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls, cfg.ListenPeerUrls = anyPort, anyPort, anyPort
	etcd, err := embed.StartEtcd(cfg)
	if err != nil {
		panic(err)
	}
	<-etcd.Server.ReadyNotify()
	return etcd.Clients[0].Addr().String(), func() {
		etcd.Close()
		os.RemoveAll(dir)
	}
}

// freeAddress lets the kernel choose a free port on loopback.
func freeAddress() string {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	defer lis.Close()
	return lis.Addr().String()
}
