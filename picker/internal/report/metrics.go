package report

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/prober"
)

var (
	unprotectedDesc = prometheus.NewDesc("quorumwise_client_unprotected",
		"Open clients for which failover or leader routing cannot work, by cause.", []string{"cause"}, nil)
	memberStateDesc = prometheus.NewDesc("quorumwise_client_member_state",
		"1 if a client of this process sees the member in this state, else 0.", []string{"endpoint", "member", "state"}, nil)

	memberStates = []prober.State{prober.Healthy, prober.Suspect, prober.Unhealthy, prober.Excluded, prober.Unknown}
)

// Gauges is the collector for all open clients of the process.
var Gauges = &Collector{reports: make(map[*Report]bool)}

// Collector exports the warnings and the member states in a set of reports. It computes its gauges anew at each scrape,
// so no series outlives its client or its member.
type Collector struct {
	mu      sync.Mutex
	reports map[*Report]bool
}

// Add includes the report of a client in the gauges.
func (c *Collector) Add(report *Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reports[report] = true
}

// Remove takes a report out of the gauges. It does nothing for one that was never added.
func (c *Collector) Remove(report *Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.reports, report)
}

// currentSnapshots returns a current snapshot of each client. It requests all of them before it waits for any, so that a
// scrape waits for one round of checks however many clients there are.
func (c *Collector) currentSnapshots() []*prober.Snapshot {
	c.mu.Lock()
	reports := slices.Collect(maps.Keys(c.reports))
	c.mu.Unlock()
	for _, report := range reports {
		report.request()
	}
	var all []*prober.Snapshot
	for _, report := range reports {
		all = append(all, report.Current(context.Background()))
	}
	return all
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(descs chan<- *prometheus.Desc) {
	descs <- unprotectedDesc
	descs <- memberStateDesc
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(metrics chan<- prometheus.Metric) {
	type memberLabels struct{ endpoint, id string }
	causes := make(map[prober.Cause]float64)
	members := make(map[memberLabels]map[prober.State]float64)
	for _, s := range c.currentSnapshots() {
		for _, w := range s.Warnings {
			causes[w.Cause]++
		}
		for _, m := range s.Members {
			labels := memberLabels{route.EndpointLabel(m.Endpoint), m.ID.String()}
			if members[labels] == nil {
				members[labels] = make(map[prober.State]float64)
			}
			members[labels][m.State] = 1
		}
	}
	for cause, clients := range causes {
		metrics <- prometheus.MustNewConstMetric(unprotectedDesc, prometheus.GaugeValue, clients, string(cause))
	}
	for m, seen := range members {
		for _, state := range memberStates {
			metrics <- prometheus.MustNewConstMetric(memberStateDesc, prometheus.GaugeValue, seen[state], m.endpoint, m.id, string(state))
		}
	}
}
