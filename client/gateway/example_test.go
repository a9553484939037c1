package gateway_test

import (
	"context"
	"fmt"
	"net"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client/gateway"
)

// This example runs a gateway, and uses etcd through it with the official client.
func ExampleRun() {
	member, stopMember := startFakeMember()
	defer stopMember()

	config := gateway.Config{
		ListenAddr: freeAddress(),    // Use a fixed address in your program, such as "127.0.0.1:23790".
		Endpoints:  []string{member}, // List every member. With only one, the gateway cannot fail over.
	}
	ctx, stopGateway := context.WithCancel(context.Background())
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return gateway.Run(ctx, config) })
	tasks.Go(func() error {
		defer stopGateway()
		return printGreeting(ctx, config.ListenAddr)
	})
	if err := tasks.Wait(); err != nil {
		fmt.Println(err)
	}
	// Output: greeting = hello
}

// printGreeting is an ordinary etcd client. Its first call waits until the gateway listens.
func printGreeting(ctx context.Context, endpoint string) error {
	cli, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		return err
	}
	defer cli.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	resp, err := cli.Get(ctx, "greeting")
	if err != nil {
		return err
	}
	for _, kv := range resp.Kvs {
		fmt.Printf("%s = %s\n", kv.Key, kv.Value)
	}
	return nil
}

// fakeMember stands in for your cluster, and has the same value for every key. With a real etcd in this example,
// "go mod tidy" would download the etcd server's dependencies for everyone who imports the package.
type fakeMember struct{ pb.UnimplementedKVServer }

func (fakeMember) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	header := &pb.ResponseHeader{ClusterId: 1, MemberId: 1, Revision: 1}
	return &pb.RangeResponse{Header: header, Kvs: []*mvccpb.KeyValue{{Key: r.Key, Value: []byte("hello")}}}, nil
}

func startFakeMember() (address string, stop func()) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	server := grpc.NewServer()
	pb.RegisterKVServer(server, fakeMember{})
	go server.Serve(lis)
	return lis.Addr().String(), server.Stop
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
