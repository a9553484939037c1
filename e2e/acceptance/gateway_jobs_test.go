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

const jobRefusal = "only one of several members"

// runJobs makes each call that works on one member's database, in gRPC and in JSON, and returns their results by name.
func runJobs(t *testing.T, g *gatewayRun) map[string]error {
	ctx := harnessContext(t, setupTimeout)
	cfg := g.plainConfig()
	app := newJSONClient(t, g.address, nil, false)
	if admin := g.cluster.AdminConfig(); admin.Username != "" {
		cfg.Username, cfg.Password = admin.Username, admin.Password
		login, err := newOfficialClient(t, cfg).Authenticate(ctx, admin.Username, admin.Password)
		must(t, err)
		app.token = login.Token
	}
	maintenance := pb.NewMaintenanceClient(newOfficialClient(t, cfg).ActiveConnection())
	results := map[string]error{
		"Defragment": errorOf(maintenance.Defragment(ctx, &pb.DefragmentRequest{})),
		"Hash":       errorOf(maintenance.Hash(ctx, &pb.HashRequest{})),
		"HashKV":     errorOf(maintenance.HashKV(ctx, &pb.HashKVRequest{})),
	}
	for _, path := range []string{"/v3/maintenance/defragment", "/v3beta/maintenance/defragment", "/v3/maintenance/hash", "/v3/maintenance/hashkv"} {
		results[path] = errorOf(app.call(path, "{}", ""))
	}
	return results
}

func TestJobsForOneMemberFailInAClusterOfSeveral(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		endpoints int
		flags     []string
	}{
		"default":        {3, nil},
		"advertised-url": {3, []string{"--advertise-client-url=auto"}},
		"relayed":        {3, []string{"--prefer=leader"}},
		"one-endpoint":   {1, []string{"--no-discovery"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				g := gatewayStart(t, c, c.Endpoints()[:tt.endpoints], append(tt.flags, "--grpc")...)
				for job, err := range runJobs(t, g) {
					if text := fmt.Sprint(err); !strings.Contains(text, jobRefusal) || !strings.Contains(text, "--endpoints") {
						t.Errorf("%s got %v, want an error with the cause and the remedy", job, err)
					}
				}
				must(t, errorOf(gatewayClient(t, g).Status(harnessContext(t, setupTimeout), g.address)))
				newJSONClient(t, g.address, nil, false).mustCall("/v3/maintenance/status", "{}", "version")
				g.await("/health", "member_list", 0)
			})
		})
	}
}

// etcd also takes a call as a WebSocket, which the gateway would relay.
func TestJobInAWebSocketFails(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := grpcGatewayStart(t, start(t, cluster.Config{}))
		app := newJSONClient(t, g.address, nil, false)
		request, err := http.NewRequestWithContext(harnessContext(t, setupTimeout), http.MethodGet, app.url+"/v3/maintenance/hashkv", nil)
		must(t, err)
		request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
		response, err := app.transport.RoundTrip(request)
		must(t, err)
		defer response.Body.Close()
		if text, _ := io.ReadAll(response.Body); !strings.Contains(string(text), jobRefusal) {
			t.Errorf("got %s %s, want the gateway's refusal", response.Status, text)
		}
	})
}

// The gateway has no login of its own, so it counts the members with the caller's token.
func TestJobsForOneMemberWorkOnlyInAClusterOfOne(t *testing.T) {
	t.Parallel()
	for _, members := range []int{1, 2} {
		t.Run(fmt.Sprint(members), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Members: members, Auth: true})
				for job, err := range runJobs(t, gatewayStart(t, c, c.Endpoints()[:1], "--grpc", "--user=")) {
					if isRefused := strings.Contains(fmt.Sprint(err), jobRefusal); isRefused != (members > 1) || err != nil && !isRefused {
						t.Errorf("%s: %v", job, err)
					}
				}
			})
		})
	}
}
