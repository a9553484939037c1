//go:build acceptance

package inproc

import (
	"context"
	"net/url"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim"
)

func TestEtcdTellsItsQuorumOnItsOwnPort(t *testing.T) {
	cfg := embed.NewConfig()
	cfg.Dir, cfg.LogLevel = t.TempDir(), "panic"
	anywhere := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenClientUrls, cfg.ListenPeerUrls = anywhere, anywhere
	etcd, err := StartEtcd(cfg, servershim.Options{})
	if err != nil {
		t.Fatal(err)
	}
	etcd.Drain() // tells our answers from etcd's own
	conn, err := grpc.NewClient(etcd.Clients[0].Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	well, ended := make(chan struct{}), make(chan error, 1)
	tell := sync.OnceFunc(func() { close(well) })
	go func() {
		ended <- healthsvc.Follow(ctx, conn, func(r membership.Report, _ time.Duration) {
			if r.Quorum && r.Leader != 0 && r.Leader == r.Member && r.Cluster != 0 && r.Term != 0 && r.Draining {
				tell()
			}
		})
	}()
	select {
	case <-well:
	case err := <-ended:
		t.Fatalf("the member never said that it leads with quorum: %v", err)
	}
	health := healthpb.NewHealthClient(conn)
	if all, err := health.List(ctx, &healthpb.HealthListRequest{}); err != nil || all.Statuses[""].GetStatus() != healthpb.HealthCheckResponse_SERVING || all.Statuses[healthsvc.Serving].GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Errorf("List: %v, %v; want etcd's own answers and ours", all, err)
	}
	watching, stop := context.WithCancel(ctx)
	if own, err := health.Watch(watching, &healthpb.HealthCheckRequest{}); err != nil {
		t.Error(err)
	} else if answer, err := own.Recv(); err != nil || answer.GetStatus() != healthpb.HealthCheckResponse_SERVING {
		t.Errorf("the empty name: %v, %v; want etcd's own answer", answer, err)
	}
	stop() // etcd waits for its own streams

	began := time.Now()
	etcd.Close()
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("Close took %v: it waits for the shim's streams", took)
	}
	if err := <-ended; status.Code(err) != codes.Unavailable {
		t.Errorf("listeners end with %v, want Unavailable, which makes them go elsewhere", err)
	}
}
