//go:build acceptance

package acceptance

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// healthReports are all the ways to ask about one deployment, and a client that reads from it.
type healthReports struct {
	*testing.T
	cluster         *cluster.Cluster
	reader, library *clientv3.Client
	latest          atomic.Pointer[client.Status] // From Changes.
	pages           map[string]string             // The URL of /health, by the gateway's flag for its mode.
}

func startHealthReports(t *testing.T, c *cluster.Cluster, endpoints []string) *healthReports {
	cfg := c.ClientConfig()
	cfg.Endpoints = endpoints
	h := &healthReports{T: t, cluster: c, library: newClient(t, cfg), pages: map[string]string{}}
	if cfg.Username != "" {
		cfg.Username, cfg.Password = cluster.RootUser, cluster.RootPassword
	}
	h.reader = newOfficialClient(t, cfg)
	go func() {
		for status := range client.Changes(t.Context(), h.library) {
			h.latest.Store(&status)
		}
	}()
	for i, mode := range []string{"--grpc=true", "--grpc=false"} {
		host := fmt.Sprint("gateway", i)
		metrics, err := c.Network().Listen(host, gatewayMetricsPort)
		must(t, err)
		flags := append(c.ClientFlags(), mode, "--metrics-listen", metrics)
		gateway, _, err := cluster.Gateway(t.Context(), c.Network(), host, "shim", endpoints, filepath.Join(t.TempDir(), "log"), flags...)
		must(t, err)
		t.Cleanup(gateway.Kill)
		h.pages[mode] = "http://" + metrics + "/health"
	}
	return h
}

// expect waits, and then compares each report with a linearizable read.
func (h *healthReports) expect(when string, wait time.Duration, readable bool) {
	h.Helper()
	time.Sleep(wait)
	if _, err := h.reader.Get(harnessContext(h.T, 2*time.Second), "key"); (err == nil) != readable {
		h.Fatalf("%s, the read has returned %v, so the test shows nothing", when, err)
	}
	if err := client.Ready(h.Context(), h.library); (err == nil) != readable {
		h.Errorf("%s, Ready returns %v", when, err)
	}
	var leader uint64
	if readable {
		leader = leaderOf(h, h.cluster).ID()
	}
	status := h.latest.Load()
	reportsOutage := slices.ContainsFunc(status.Warnings, func(w client.Warning) bool { return w.Cause == "checks_fail" })
	if status.Leader != leader || reportsOutage == readable {
		h.Errorf("%s, Changes has sent %+v, want the leader %d", when, status, leader)
	}
	if len(status.Members) == 1 && status.Members[0].State != client.Unknown {
		h.Errorf("%s, the only endpoint is %s, want it to stay unknown", when, status.Members[0].State)
	}
	for mode, url := range h.pages {
		code, page, err := getPageWithStatus(url)
		if must(h, err); (code == http.StatusOK) != readable || !readable && strings.Contains(page, " healthy") {
			h.Errorf("%s, /health with %s answers %d %q", when, mode, code, page)
		}
	}
}

func TestHealthSaysWhatALinearizableReadWould(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		cluster     cluster.Config
		oneEndpoint bool
	}{
		"list":                     {cluster: cluster.Config{Auth: true}},
		"list with shims":          {cluster: cluster.Config{Shims: 3, ShimFlags: []string{"--drain-time=1m"}}},
		"DNS name":                 {cluster: cluster.Config{Topology: cluster.DNS}},
		"load balancer":            {cluster: cluster.Config{Topology: cluster.Balancer}},
		"one member":               {cluster: cluster.Config{Members: 1}},
		"one endpoint":             {oneEndpoint: true},
		"one endpoint with a shim": {cluster: cluster.Config{Shims: 3, ShimFlags: []string{"--drain-time=1m"}}, oneEndpoint: true},
		"one endpoint with logins": {cluster: cluster.Config{Auth: true}, oneEndpoint: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const noticed = 7 * time.Second
				c := start(t, tt.cluster)
				endpoints := c.Endpoints()
				if tt.oneEndpoint {
					endpoints = endpoints[:1]
				}
				atEachMember := func(do func(*cluster.Member) error) {
					for _, m := range c.Members() {
						must(t, do(m))
					}
				}
				h := startHealthReports(t, c, endpoints)
				h.expect("at the start", noticed, true)
				if len(c.Members()) > 1 {
					atEachMember(func(m *cluster.Member) error { return c.SetPeerFault(m, cluster.Fault{Drop: true}) })
					h.expect("without a quorum", noticed, false)
					h.expect("a minute later", time.Minute, false)
					atEachMember(func(m *cluster.Member) error { return c.SetPeerFault(m, cluster.Fault{}) })
					h.expect("after the heal", 2*noticed, true)
				}
				atEachMember(func(m *cluster.Member) error { return m.Etcd().Freeze() })
				h.expect("while all members are frozen", noticed, false)
				atEachMember(func(m *cluster.Member) error { return m.Etcd().Thaw() })
				h.expect("after the thaw", 2*noticed, true)
				if tt.cluster.Shims > 0 {
					atEachMember(func(m *cluster.Member) error { return m.Shim().Signal(syscall.SIGTERM) })
					h.expect("while all members drain", noticed, true)
				}
				if tt.cluster.Auth {
					_, err := h.reader.UserChangePassword(t.Context(), cluster.AppUser, "new")
					must(t, err)
					h.expect("after a change of the password", noticed, true)
				}
				killAll(c.Members())
				h.expect("while all members are down", noticed, false)
			})
		})
	}
}
