package picker

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/prober"
)

var (
	unprotectedDesc = prometheus.NewDesc("quorumwise_client_unprotected",
		"Open clients for which failover or leader routing cannot work, by cause.", []string{"cause"}, nil)
	memberStateDesc = prometheus.NewDesc("quorumwise_client_member_state",
		"1 if a client of this process sees the member in this state, else 0.", []string{"endpoint", "member", "state"}, nil)

	memberStates = []prober.State{prober.Healthy, prober.Suspect, prober.Unhealthy, prober.Excluded, prober.Unknown}
)

func logWarning(logger *slog.Logger, w prober.Warning) {
	cmp.Or(logger, slog.Default()).Warn("quorumwise: "+w.Detail, "cause", w.Cause, "remedy", w.Remedy)
}

// protectionCollector derives the gauges from the open clients at each scrape, so that no series
// outlives its client or member.
type protectionCollector struct {
	mu      sync.Mutex
	reports map[*clientReport]bool
}

var protection = &protectionCollector{reports: make(map[*clientReport]bool)}

func (p *protectionCollector) add(report *clientReport) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reports[report] = true
}

func (p *protectionCollector) remove(report *clientReport) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.reports, report)
}

// snapshots asks all clients before it waits for any, so that their waits overlap.
func (p *protectionCollector) snapshots() []*prober.Snapshot {
	p.mu.Lock()
	reports := slices.Collect(maps.Keys(p.reports))
	p.mu.Unlock()
	for _, report := range reports {
		report.ask()
	}
	var all []*prober.Snapshot
	for _, report := range reports {
		all = append(all, report.Current(context.Background()))
	}
	return all
}

// Describe implements prometheus.Collector.
func (p *protectionCollector) Describe(descs chan<- *prometheus.Desc) {
	descs <- unprotectedDesc
	descs <- memberStateDesc
}

// Collect implements prometheus.Collector.
func (p *protectionCollector) Collect(metrics chan<- prometheus.Metric) {
	type memberLabels struct{ endpoint, id string }
	causes := make(map[prober.Cause]float64)
	members := make(map[memberLabels]map[prober.State]float64)
	for _, s := range p.snapshots() {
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

// Metrics are those of all policies in the process.
func Metrics() []prometheus.Collector {
	return []prometheus.Collector{route.Departures, send.RepeatedReads, protection}
}
