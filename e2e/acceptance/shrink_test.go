//go:build acceptance

package acceptance

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// A client of one DNS name follows the members. One that lists them keeps its three endpoints.
func TestClusterThatShrinksToOneMemberCausesAWarning(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		entry    incidentEntry
		topology cluster.Topology
	}{{throughLibrary, cluster.List}, {throughGateway, cluster.List}, {throughLibrary, cluster.DNS}} {
		t.Run(fmt.Sprintf("%s,%s", tt.entry, tt.topology), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Topology: tt.topology})
				a := startIncidentApp(t, c, tt.entry, slog.LevelInfo)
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

func (a *incidentApp) warns(cause client.Cause) bool {
	if a.gateway == nil {
		return slices.ContainsFunc(client.Warnings(a.cli), func(w client.Warning) bool { return w.Cause == cause })
	}
	health, _ := getPage("http://" + a.gateway.metrics + "/health")
	return strings.Contains(health, "warning "+string(cause)+": ")
}
