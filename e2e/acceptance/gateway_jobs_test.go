//go:build acceptance

package acceptance

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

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

// runJobs makes each call that works on one member's database, in gRPC and in JSON, and returns their results by name.
func runJobs(t *testing.T, g *gatewayRun) map[string]error {
	ctx := harnessContext(t, setupTimeout)
	maintenance := pb.NewMaintenanceClient(gatewayClient(t, g).ActiveConnection())
	results := map[string]error{
		"Defragment": errorOf(maintenance.Defragment(ctx, &pb.DefragmentRequest{})),
		"Hash":       errorOf(maintenance.Hash(ctx, &pb.HashRequest{})),
		"HashKV":     errorOf(maintenance.HashKV(ctx, &pb.HashKVRequest{})),
	}
	app := newJSONClient(t, g.address, nil, false)
	for _, path := range []string{"/v3/maintenance/defragment", "/v3beta/maintenance/defragment", "/v3/maintenance/hash", "/v3/maintenance/hashkv"} {
		results[path] = errorOf(app.call(path, "{}", ""))
	}
	return results
}

func TestJobsForOneMemberFailBehindAnAdvertisedURL(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		endpoints int
		prefer    string
	}{
		"translated":   {3, "any"},
		"relayed":      {3, "leader"},
		"one-endpoint": {1, "any"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				g := gatewayStart(t, c, c.Endpoints()[:tt.endpoints], "--grpc", "--advertise-client-url=auto", "--prefer="+tt.prefer)
				g.await("/health", " healthy", tt.endpoints)
				if tt.endpoints == 1 {
					listedURLs(t, g) // Only that tells the gateway of the other members.
				}
				for job, err := range runJobs(t, g) {
					if text := fmt.Sprint(err); !strings.Contains(text, "--advertise-client-url") || !strings.Contains(text, "--endpoints") {
						t.Errorf("%s got %v, want an error with the cause and the remedy", job, err)
					}
				}
				must(t, errorOf(gatewayClient(t, g).Status(harnessContext(t, setupTimeout), g.address)))
				newJSONClient(t, g.address, nil, false).mustCall("/v3/maintenance/status", "{}", "version")
			})
		})
	}
}

// etcd also takes a call as a WebSocket, which the gateway would relay.
func TestJobInAWebSocketFailsBehindAnAdvertisedURL(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := grpcGatewayStart(t, start(t, cluster.Config{}), "--advertise-client-url=auto")
		listedURLs(t, g)
		app := newJSONClient(t, g.address, nil, false)
		request, err := http.NewRequestWithContext(harnessContext(t, setupTimeout), http.MethodGet, app.url+"/v3/maintenance/hashkv", nil)
		must(t, err)
		request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
		response, err := app.transport.RoundTrip(request)
		must(t, err)
		defer response.Body.Close()
		if text, _ := io.ReadAll(response.Body); !strings.Contains(string(text), "--advertise-client-url") {
			t.Errorf("got %s %s, want the gateway's refusal", response.Status, text)
		}
	})
}

func TestJobsForOneMemberWorkIfTheMemberListHidesNoMember(t *testing.T) {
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
				for job, err := range runJobs(t, g) {
					if err != nil {
						t.Errorf("%s: %v", job, err)
					}
				}
			})
		})
	}
}
