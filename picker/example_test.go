package picker_test

import (
	"context"
	"encoding/json"
	"log"
	"log/slog"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/picker"
)

// This example builds the channel of a proxy, which calls etcd without clientv3.
func Example() {
	// BindProxy changes the config, so it has to be called before the config is marshaled.
	config := picker.Config{StallTolerance: time.Second}
	options := config.BindProxy(slog.Default(), "", "")
	serviceConfig, err := json.Marshal(map[string]any{"loadBalancingConfig": []any{map[string]any{picker.Name: config}}})
	if err != nil {
		log.Fatal(err)
	}

	// The interceptors have to follow the options of BindProxy.
	options = append(options,
		grpc.WithChainUnaryInterceptor(picker.Unary),
		grpc.WithChainStreamInterceptor(picker.Stream()),
		grpc.WithDefaultServiceConfig(string(serviceConfig)),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
	)

	// The name has one address for each member.
	conn, err := grpc.NewClient("dns:///etcd.example.com:2379", options...)
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	response, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("greeting")})
	if err != nil {
		log.Print(err)
		return
	}
	log.Printf("answered by member %x", response.Header.MemberId)
}
