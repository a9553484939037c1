package inproc_test

import (
	"context"
	"fmt"
	"log"
	"net/url"
	"os"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim"
	"github.com/quorumwise/quorumwise/servershim/inproc"
)

// This example starts an embedded etcd with a shim, and drains it before it stops. A standard gRPC health client shows
// what a load balancer would see.
func ExampleStartEtcd() {
	dir, err := os.MkdirTemp("", "etcd")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	cfg := embed.NewConfig()
	cfg.Dir, cfg.LogLevel = dir, "panic"
	anyPort := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenClientUrls, cfg.ListenPeerUrls = anyPort, anyPort

	etcd, err := inproc.StartEtcd(cfg, servershim.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer etcd.Close()
	<-etcd.Server.ReadyNotify()

	// The shim shares etcd's client port.
	conn, err := grpc.NewClient(etcd.Clients[0].Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	request := &healthpb.HealthCheckRequest{Service: healthsvc.Serving}
	stream, err := healthpb.NewHealthClient(conn).Watch(ctx, request, grpc.WaitForReady(true))
	if err != nil {
		log.Fatal(err)
	}
	waitFor := func(want healthpb.HealthCheckResponse_ServingStatus) {
		for {
			resp, err := stream.Recv()
			if err != nil {
				log.Fatal(err)
			}
			if resp.GetStatus() == want {
				fmt.Println(request.Service, "is", resp.GetStatus())
				return
			}
		}
	}
	waitFor(healthpb.HealthCheckResponse_SERVING)

	// In your program, give clients a few seconds to leave between Drain and Close.
	etcd.Drain()
	waitFor(healthpb.HealthCheckResponse_NOT_SERVING)

	// Output:
	// etcd.serving is SERVING
	// etcd.serving is NOT_SERVING
}
