//go:build acceptance

package acceptance

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/health" // It makes gRPC follow healthCheckConfig.
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// dialWithHealthChecks returns a client that avoids the addresses which say NOT_SERVING, and retries nothing.
func dialWithHealthChecks(t *testing.T, addresses ...string) pb.KVClient {
	var state resolver.State
	for _, address := range addresses {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: strings.TrimPrefix(address, "http://")})
	}
	endpoints := manual.NewBuilderWithScheme("test")
	endpoints.InitialState(state)
	conn, err := grpc.NewClient("test:///etcd", grpc.WithResolvers(endpoints), grpc.WithNoProxy(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy": "round_robin", "healthCheckConfig": {"serviceName": ""}}`))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return pb.NewKVClient(conn)
}

// It needs real processes, because a defragmentation takes no virtual time.
func TestDefragmentationFailsNoReadOfAClientWithHealthChecks(t *testing.T) {
	skipIfShort(t)
	c := start(t, cluster.Config{EtcdFlags: []string{"--feature-gates=StopGRPCServiceOnDefrag=true"}})
	pickerFill(t, c, 100)
	for name, addresses := range map[string][]string{"direct": c.Endpoints(), "gateway": {grpcGatewayStart(t, c).address}} {
		t.Run(name, func(t *testing.T) {
			ctx, kv := harnessContext(t, 3*setupTimeout), dialWithHealthChecks(t, addresses...)
			read := func() error {
				_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("key")})
				return err
			}
			must(t, read())
			for _, m := range c.Members() {
				if m == leaderOf(t, c) {
					must(t, c.Transfer(ctx, followersOf(t, c)[0]))
				}
				member := rawDial(t, strings.TrimPrefix(m.Endpoint(), "http://"), nil)
				began, done := time.Now(), make(chan error, 1)
				go func() {
					_, err := pb.NewMaintenanceClient(member).Defragment(ctx, &pb.DefragmentRequest{})
					done <- err
				}()
				eventually(t, setupTimeout, m.Name+" says NOT_SERVING", func() bool {
					response, _ := healthpb.NewHealthClient(member).Check(ctx, &healthpb.HealthCheckRequest{})
					return response.GetStatus() == healthpb.HealthCheckResponse_NOT_SERVING
				})
				var reads, failed int
				for ; len(done) == 0; time.Sleep(5 * time.Millisecond) {
					if reads++; read() != nil {
						failed++
					}
				}
				must(t, <-done)
				t.Logf("%d of %d reads failed in the %v that %s took", failed, reads, time.Since(began).Round(time.Millisecond), m.Name)
				if failed > 0 {
					t.Error("want no read to fail")
				}
			}
		})
	}
}
