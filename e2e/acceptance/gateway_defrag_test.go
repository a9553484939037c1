//go:build acceptance

package acceptance

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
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

// oneMemberEvent is in the log line about a Defragment that has reached only one member.
const oneMemberEvent = "event=defragment_one_member"

// defragmentCall defragments what is at a URL, with one of etcd's two APIs.
type defragmentCall func(t *testing.T, g *gatewayRun, url string) error

func defragmentWithClientv3(t *testing.T, g *gatewayRun, url string) error {
	_, err := gatewayClient(t, g).Defragment(harnessContext(t, setupTimeout), url)
	return err
}

func defragmentWithJSON(t *testing.T, _ *gatewayRun, url string) error {
	response, err := jsonCall(harnessContext(t, setupTimeout), strings.TrimPrefix(url, "http://"), nil, "", "/v3/maintenance/defragment", "{}")
	if err == nil && !strings.HasPrefix(response, "200 ") {
		return errors.New(response)
	}
	return err
}

func gatewayClient(t *testing.T, g *gatewayRun) *clientv3.Client {
	cfg := g.cluster.ClientConfig()
	cfg.Endpoints = []string{g.cluster.URL(g.address)}
	return newOfficialClient(t, cfg)
}

// listedURLs returns the URLs that etcdctl defrag --cluster visits. It keeps duplicates, as etcdctl does.
func listedURLs(t *testing.T, g *gatewayRun) (urls []string) {
	list, err := gatewayClient(t, g).MemberList(harnessContext(t, setupTimeout))
	must(t, err)
	for _, m := range list.Members {
		urls = append(urls, m.ClientURLs...)
	}
	return urls
}

func TestJobThatDefragmentsEachListedURLFails(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		defragment   defragmentCall
		endpoints    int
		prefer       string
		isConcurrent bool
	}{
		"grpc":               {defragmentWithClientv3, 3, "any", false},
		"grpc-concurrent":    {defragmentWithClientv3, 3, "any", true},
		"grpc-one-endpoint":  {defragmentWithClientv3, 1, "any", false},
		"json":               {defragmentWithJSON, 3, "any", false},
		"relayed":            {defragmentWithJSON, 3, "leader", false},
		"relayed-concurrent": {defragmentWithJSON, 3, "first", true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				g := gatewayStart(t, c, c.Endpoints()[:tt.endpoints], "--grpc", "--advertise-client-url=auto", "--prefer="+tt.prefer)
				g.await("/health", " healthy", tt.endpoints)
				urls := listedURLs(t, g)
				results := make([]error, len(urls))
				var job sync.WaitGroup
				for i, url := range urls {
					job.Go(func() { results[i] = tt.defragment(t, g, url) })
					if !tt.isConcurrent {
						job.Wait()
					}
				}
				job.Wait()

				var succeeded, refused int
				for _, err := range results {
					if err == nil {
						succeeded++
					} else if strings.Contains(err.Error(), "--advertise-client-url") && strings.Contains(err.Error(), "own address") {
						refused++
					}
				}
				if succeeded != 1 || refused != 2 {
					t.Fatalf("the job got %v, want one success, and two errors with the cause and the remedy", results)
				}
				eventually(t, setupTimeout, "the log has one line", func() bool { return strings.Count(g.Output(), oneMemberEvent) == 1 })
			})
		})
	}
}

func TestSingleDefragmentWorksAndIsLogged(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := grpcGatewayStart(t, start(t, cluster.Config{}), "--advertise-client-url=auto")
		must(t, defragmentWithClientv3(t, g, g.address))
		eventually(t, setupTimeout, "the log has the line", func() bool { return strings.Contains(g.Output(), oneMemberEvent) })
	})
}

func TestFailedDefragmentDoesNotBlockItsRetry(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Auth: true})
		g := grpcGatewayStart(t, c, "--advertise-client-url=auto", "--prefer=first")
		if defragmentWithClientv3(t, g, g.address) == nil {
			t.Fatal("a user without the root role has defragmented")
		}
		if defragmentWithJSON(t, g, g.address) == nil {
			t.Fatal("a JSON client without a login has defragmented")
		}
		root := c.AdminConfig()
		root.Endpoints = []string{g.address}
		_, err := newOfficialClient(t, root).Defragment(harnessContext(t, setupTimeout), g.address)
		must(t, err)
	})
}

func TestDefragmentCanBeRepeatedIfTheMemberListHidesNoMember(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		members int
		flags   []string
	}{
		"one-member":        {1, []string{"--advertise-client-url=auto"}},
		"no-advertised-url": {3, nil},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				g := grpcGatewayStart(t, start(t, cluster.Config{Members: tt.members}), tt.flags...)
				listedURLs(t, g)
				for range 2 {
					must(t, defragmentWithClientv3(t, g, g.address))
					must(t, defragmentWithJSON(t, g, g.address))
				}
				if strings.Contains(g.Output(), oneMemberEvent) {
					t.Error("the log warns of a Defragment")
				}
			})
		})
	}
}
