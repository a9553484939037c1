//go:build acceptance

package acceptance

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// A client of a DNS name or of load balancers follows the members. One that lists them keeps its three endpoints.
func TestClusterThatShrinksToOneMemberCausesAWarning(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		entry    incidentEntry
		topology cluster.Topology
	}{{throughLibrary, cluster.List}, {throughGateway, cluster.List}, {throughLibrary, cluster.DNS}, {throughLibrary, cluster.Balancer}} {
		t.Run(fmt.Sprintf("%s,%s", tt.entry, tt.topology), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Topology: tt.topology})
				endpoints := c.Endpoints()
				if tt.topology == cluster.Balancer {
					endpoints = append(endpoints, secondNameOf(c, endpoints[0])) // The prober then has a list too.
				}
				a := startIncidentAppAt(t, c, tt.entry, slog.LevelInfo, endpoints)
				defer func() { t.Logf("the log is:\n%s", a.output()) }()
				a.watch(t.Context(), 1)
				time.Sleep(5 * time.Second)
				for _, follower := range followersOf(t, c) {
					if a.warns(client.CauseSingleMember) {
						t.Errorf("there is a warning with %d members", len(c.Members()))
					}
					must(t, c.Remove(t.Context(), follower))
					time.Sleep(10 * time.Second)
				}
				eventually(t, time.Minute, "there is a warning", func() bool { return a.warns(client.CauseSingleMember) })
				time.Sleep(time.Minute)
				if !a.warns(client.CauseSingleMember) || strings.Contains(a.output(), `resolved" cause=single_member`) {
					t.Error("the warning has not lasted")
				}
				expectCount(t, "lines of the warning", strings.Count(a.output(), "cause=single_member"), 1)

				added, err := c.Add(t.Context(), true)
				must(t, err)
				must(t, c.Promote(t.Context(), added))
				eventually(t, 15*time.Minute, "the warning ends", func() bool { time.Sleep(time.Second); return !a.warns(client.CauseSingleMember) })
				if tt.topology == cluster.List {
					eventually(t, time.Minute, "the outdated list is reported", func() bool { return a.warns(client.CauseSingleEndpoint) })
				}
			})
		})
	}
}

// secondNameOf returns another endpoint that leads to the same address.
func secondNameOf(c *cluster.Cluster, endpoint string) string {
	const name = "second-balancer.test"
	address := netip.MustParseAddrPort(strings.TrimPrefix(endpoint, "http://"))
	cluster.SetRecords(name, address.Addr())
	return c.URL(fmt.Sprintf("%s:%d", name, address.Port()))
}

func (a *incidentApp) warns(cause client.Cause) bool {
	if a.gateway == nil {
		return slices.ContainsFunc(client.Warnings(a.cli), func(w client.Warning) bool { return w.Cause == cause })
	}
	health, _ := getPage("http://" + a.gateway.metrics + "/health")
	return strings.Contains(health, "warning "+string(cause)+": ")
}
