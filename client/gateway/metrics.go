package gateway

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/net/netutil"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

var (
	states = prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "quorumwise_gateway_members", Help: "1 for the state that a member is in.",
	}, []string{"endpoint", "state"})
	unprotected = prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "quorumwise_gateway_unprotected", Help: "1 while failover or --prefer leader cannot work, by cause. /health names the remedy.",
	}, []string{"cause"})
	refused = promauto.NewCounter(prometheus.CounterOpts{
		Name: "quorumwise_gateway_refused_connections_total", Help: "Connections that were refused at the connection limit.",
	})
	grpcConnections = promauto.NewGauge(prometheus.GaugeOpts{
		Name: "quorumwise_gateway_grpc_connections", Help: "Connections whose calls are forwarded one by one.",
	})
	maxConnections = promauto.NewGauge(prometheus.GaugeOpts{
		Name: "quorumwise_gateway_connection_limit", Help: "The most client connections that the gateway accepts.",
	})
)

// scraped holds each *publisher whose view has to be refreshed for a scrape.
var scraped sync.Map

// viewCollector has the gauges that describe the view. It is in the default registry, which a program that embeds the
// gateway may serve itself.
type viewCollector struct{}

func init() { prometheus.MustRegister(viewCollector{}) }

// Describe implements prometheus.Collector.
func (viewCollector) Describe(descs chan<- *prometheus.Desc) {
	states.Describe(descs)
	unprotected.Describe(descs)
}

// Collect implements prometheus.Collector.
func (viewCollector) Collect(metrics chan<- prometheus.Metric) {
	for p := range scraped.Range {
		p.(*publisher).current(context.Background())
	}
	states.Collect(metrics)
	unprotected.Collect(metrics)
}

// export changes only the series that differ between two views, so that a scrape never misses one.
func export(earlier, current view) {
	for _, m := range current.members {
		states.WithLabelValues(relay.EndpointLabel(m.Endpoint), string(m.State)).Set(1)
	}
	for _, m := range earlier.members {
		// Behind a load balancer, several members have one endpoint.
		label := relay.EndpointLabel(m.Endpoint)
		if !slices.ContainsFunc(current.members, func(c prober.Member) bool { return relay.EndpointLabel(c.Endpoint) == label && c.State == m.State }) {
			states.DeleteLabelValues(label, string(m.State))
		}
	}
	unprotected.WithLabelValues(string(prober.CauseChecksFail)) // One series exists even if all is well.
	exportWarnings(earlier.warnings, current.warnings)
}

func exportWarnings(earlier, current []prober.Warning) {
	causes := make(map[prober.Cause]float64)
	for _, w := range earlier {
		causes[w.Cause] = 0
	}
	for _, w := range current {
		causes[w.Cause] = 1
	}
	for cause, value := range causes {
		unprotected.WithLabelValues(string(cause)).Set(value)
	}
}

// metricsHandler keeps the metrics of calls and failovers out of the default registry. A program that embeds the gateway
// may register the same names there, for a client or a gRPC server of its own, and its series then win.
func (g *gateway) metricsHandler() http.Handler {
	own := prometheus.NewRegistry()
	if g.Relay {
		own.MustRegister(incident.Metrics()...)
	} else {
		own.MustRegister(forward.Metrics)
		own.MustRegister(slices.DeleteFunc(picker.Metrics(), isGaugeOfPicker)...)
	}
	both := promhttp.HandlerFor(prometheus.Gatherers{prometheus.DefaultGatherer, own}, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
	return promhttp.InstrumentMetricHandler(prometheus.DefaultRegisterer, both)
}

// isGaugeOfPicker finds the collector whose gauges would repeat the gateway's, and their alerts.
func isGaugeOfPicker(c prometheus.Collector) bool {
	switch c.(type) {
	case prometheus.Metric, *prometheus.CounterVec:
		return false
	}
	return true
}

func (g *gateway) serveMetrics() (*http.Server, error) {
	maxConnections.Set(float64(g.MaxConnections))
	if g.MetricsListen == "" {
		return &http.Server{}, nil
	}
	lis, err := netListen("tcp", g.MetricsListen)
	if err != nil {
		return nil, err
	}
	return g.serveMetricsOn(lis, metricsConnectionLimit(descriptorLimit())), nil
}

// metricsReadTimeout is how long a connection that sends no complete request can keep another one waiting.
const metricsReadTimeout = 5 * time.Second

// serveMetricsOn leaves the connections beyond the limit in the listen queue, where they take no descriptor.
func (g *gateway) serveMetricsOn(lis net.Listener, limit int) *http.Server {
	mux := http.NewServeMux()
	mux.Handle("/metrics", g.metricsHandler())
	mux.HandleFunc("/health", g.health)
	if g.Pprof != nil {
		mux.Handle("/debug/pprof/", g.Pprof)
	}
	server := &http.Server{Handler: mux, ReadTimeout: metricsReadTimeout, WriteTimeout: 30 * time.Second}
	server.SetKeepAlivesEnabled(false) // Otherwise scrapers could fill the limit between their scrapes, and lock out /health.
	go server.Serve(netutil.LimitListener(lis, limit))
	return server
}

// health is 200 while a member has a quorum and new clients can connect, and 503 otherwise. Warnings do not
// change the status, because an unprotected gateway still serves its clients.
func (g *gateway) health(w http.ResponseWriter, r *http.Request) {
	v := g.views.current(r.Context())
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	certificates := g.certificates.Load()
	if !v.servesReads() || certificates.Err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	for _, m := range v.members {
		fmt.Fprintln(w, m.Endpoint, m.State, m.Reason)
	}
	for _, warning := range slices.Concat(v.warnings, certificates.Warnings) {
		fmt.Fprintf(w, "warning %s: %s; remedy: %s\n", warning.Cause, warning.Detail, warning.Remedy)
	}
}
