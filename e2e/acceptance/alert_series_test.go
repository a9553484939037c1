//go:build acceptance

package acceptance

import (
	"log"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// These tests show that real processes export what the promtool tests of the alert EtcdMemberUnhealthy assume.

func init() { roles["idle-app"] = idleApp }

// idleApp serves the metrics of a client that makes no call. Its arguments are its own address and the endpoints.
func idleApp() {
	cli, err := client.New(clientv3.Config{Endpoints: os.Args[2:]})
	if err != nil {
		log.Fatal(err)
	}
	defer cli.Close()
	registry := prometheus.NewRegistry()
	registry.MustRegister(client.Metrics()...)
	log.Print(http.ListenAndServe(os.Args[1], promhttp.HandlerFor(registry, promhttp.HandlerOpts{})))
}

// scrapeTargets has the metrics addresses of idle clients, by their kind.
type scrapeTargets map[string]string

func startScrapeTargets(t *testing.T, c *cluster.Cluster, endpoints []string) scrapeTargets {
	targets := make(scrapeTargets)
	for _, kind := range []string{"library", "grpc", "relay"} {
		address, err := c.Network().Listen(kind, gatewayMetricsPort)
		must(t, err)
		role, args := "shim", []string{"gateway", "--listen-addr=127.0.0.1:0", "--metrics-listen", address, "--endpoints", strings.Join(endpoints, ",")}
		switch kind {
		case "library":
			role, args = "idle-app", append([]string{address}, endpoints...)
		case "grpc":
			args = append(args, "--grpc")
		case "relay":
			args = append(args, "--grpc=false", "--cluster") // The relay needs --cluster behind a load balancer.
		}
		cmd, err := cluster.Role(c.Network(), cluster.ClientHost, role, args...)
		must(t, err)
		process, err := cluster.Spawn(cmd, filepath.Join(t.TempDir(), kind+".log"))
		must(t, err)
		t.Cleanup(process.Kill)
		targets[kind] = address
		if kind != "library" { // Behind a load balancer, a gateway's healthy members share one series.
			(&gatewayRun{t: t, metrics: address}).awaitHealthy()
		}
	}
	scrapeTargets{"library": targets["library"]}.await(t, "healthy", 3)
	return targets
}

// endpointsInState returns the label endpoint of each series that shows a member in the state.
func endpointsInState(address, state string) (endpoints []string, _ error) {
	page, err := getPage("http://" + address + "/metrics")
	series := regexp.MustCompile(`(?m)^quorumwise_(?:gateway_members|client_member_state){endpoint="([^"]+)".*,state="` + state + `"} 1$`)
	for _, match := range series.FindAllStringSubmatch(page, -1) {
		endpoints = append(endpoints, match[1])
	}
	return endpoints, err
}

// await waits until every target shows so many members in the state, and returns their endpoints by target.
func (s scrapeTargets) await(t *testing.T, state string, count int) map[string][]string {
	t.Helper()
	shown := make(map[string][]string)
	for kind, address := range s {
		eventually(t, setupTimeout, kind+" shows the expected number of members as "+state, func() bool {
			endpoints, err := endpointsInState(address, state)
			shown[kind] = endpoints
			return err == nil && len(endpoints) == count
		})
	}
	return shown
}

// expectToStay scrapes for longer than discovery takes to refresh its members, and fails if an endpoint leaves its state.
// It ignores the other members, which can stall for a moment on a busy machine.
func (s scrapeTargets) expectToStay(t *testing.T, state string, shown map[string][]string) {
	t.Helper()
	for scrape := range 3 {
		time.Sleep(15 * time.Second)
		for kind, address := range s {
			got, err := endpointsInState(address, state)
			must(t, err)
			for _, endpoint := range shown[kind] {
				if !slices.Contains(got, endpoint) {
					t.Errorf("scrape %d: %s no longer shows %s as %s", scrape, kind, endpoint, state)
				}
			}
		}
	}
}

func TestAlertSeriesLastAsLongAsThePartition(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		topology cluster.Topology
		leader   bool
	}{
		"follower":          {cluster.List, false},
		"leader":            {cluster.List, true},
		"headless Service":  {cluster.DNS, false},
		"ClusterIP Service": {cluster.Balancer, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, cluster.Config{Topology: tc.topology})
			targets, cut := startScrapeTargets(t, c, c.Endpoints()), followersOf(t, c)[0]
			if tc.leader {
				cut = leaderOf(t, c)
			}
			must(t, c.SetPeerFault(cut, cluster.Fault{Drop: true}))
			shown := targets.await(t, "unhealthy", 1)
			for kind, endpoints := range shown {
				if tc.topology != cluster.Balancer && c.URL(endpoints[0]) != cut.Endpoint() {
					t.Errorf("%s names %s, want %s", kind, endpoints[0], cut.Endpoint())
				}
			}
			if tc.topology == cluster.Balancer {
				// Kubernetes takes a member that is not ready out of the Service. A headless one must keep publishing
				// its address, or clients forget the member.
				must(t, c.SetTargets(slices.DeleteFunc(c.Members(), func(m *cluster.Member) bool { return m == cut })...))
			}
			targets.expectToStay(t, "unhealthy", shown)
			must(t, c.SetPeerFault(cut, cluster.Fault{}))
			targets.await(t, "unhealthy", 0)
		})
	}
}

func TestAlertSeriesEndAfterARestart(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, topology := range []cluster.Topology{cluster.List, cluster.Balancer} {
		t.Run(string(topology), func(t *testing.T) {
			c := start(t, cluster.Config{Topology: topology})
			targets, restarted := startScrapeTargets(t, c, c.Endpoints()), leaderOf(t, c)
			restarted.Etcd().Stop(setupTimeout)
			targets.await(t, "unhealthy", 1)
			must(t, restarted.Start())
			targets.await(t, "unhealthy", 0)
		})
	}
}

func TestAlertSeriesIgnoreDrainsAndLearners(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := start(t, cluster.Config{Shims: 3})
	voters, followers := c.Endpoints(), followersOf(t, c)
	learner, err := c.Add(harnessContext(t, setupTimeout), true)
	must(t, err)
	targets := startScrapeTargets(t, c, append(voters, learner.Endpoint()))

	currentBuild.spawn(t, c, "drain", followers[0].Name, "--endpoints", strings.Join(voters, ","))
	targets.expectToStay(t, "excluded", targets.await(t, "excluded", 2))
}
